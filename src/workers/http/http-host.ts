/** The state of the HTTP thread: its servers, their connections, and its calls to the manager. */
import type { Server } from 'node:http';
import type { Socket } from 'node:net';
import { inspect } from 'node:util';
import { Responder } from '../../shared/lanes/calls.ts';
import { type LogMessage, logMessage } from '../../shared/lanes/common.ts';
import type {
  ConnectionMode,
  DockerApiMode,
  FromHttp,
  HttpCalls,
  HttpThreadData,
  NodeState,
  ToHttp,
} from '../../shared/lanes/http.ts';
import type { Sender } from '../../shared/lanes/lane.ts';
import { SharedStoreIndex } from '../../shared/lanes/store-index.ts';
import { adopt } from '../../shared/host/adopt.ts';
import { LISTENER_ROUTES } from './listener-routes.ts';
import { ConsoleServer } from './api/server.ts';
import { LocalEngine } from './docker/engine/local-engine.ts';
import { Polls } from './docker/polls.ts';
import { ResponseCache } from './docker/response-cache.ts';
import { ROUTES } from './docker/routes.ts';
import { dockerServer } from './docker/server.ts';
import { isKeptAlive } from './keep-alive.ts';
import { LaneCalls } from './lane-calls.ts';
import { clusterOverLane } from './lane-cluster.ts';
import { notFoundPage, WEB_SOCKETS } from './console/routes.ts';

export class HttpHost {
  readonly #lane: Sender<FromHttp | LogMessage>;
  readonly #calls: LaneCalls;
  readonly #responder: Responder<HttpCalls>;
  readonly #servers: Readonly<Record<DockerApiMode, Server>>;
  readonly #consoleServer: ConsoleServer;
  readonly #sockets = new Set<Socket>();
  readonly #polls = new Polls();
  #node: NodeState = { role: 'pending', nodeId: '' };
  #engineSockets: readonly string[] = [];

  constructor({ version, storeIndex }: HttpThreadData, lane: Sender<FromHttp | LogMessage>) {
    this.#lane = lane;
    this.#calls = new LaneCalls(lane);
    this.#responder = new Responder<HttpCalls>(lane, {
      drain: () => this.#polls.drain(),
      isBusy: () => this.#sockets.size + this.#calls.size > 0 || isKeptAlive(),
    });
    const common = {
      routes: ROUTES,
      polls: this.#polls,
      context: {
        cluster: clusterOverLane(this.#calls),
        engine: new LocalEngine(() => this.#engineSockets),
        node: () => this.#node,
        skeinVersion: version,
      },
      cache: new ResponseCache(new SharedStoreIndex(storeIndex), (signal) =>
        this.#calls.storeIndex(signal),
      ),
      onError: (error: unknown) => this.#warn(inspect(error)),
    };
    this.#servers = {
      cluster: dockerServer({ ...common, readOnly: false }),
      'read-only': dockerServer({ ...common, readOnly: true }),
    };
    const { onError } = common;
    this.#consoleServer = new ConsoleServer({
      routes: LISTENER_ROUTES,
      sockets: WEB_SOCKETS,
      notFoundPage,
      calls: this.#calls,
      onError,
    });
    // A server enforces its timeouts only after this event.
    for (const server of Object.values(this.#servers)) server.emit('listening');
  }

  handle(message: ToHttp): void {
    if (message.t === 'node') {
      this.#node = message.state;
      this.#engineSockets = message.engineSockets;
    } else if (message.t === 'connection') {
      this.#serve(message.fd, message.mode);
      this.#lane.send({ t: 'adopted', id: message.id });
    } else if (message.t === 'call') {
      this.#responder.receive(message);
    } else {
      this.#calls.receive(message);
    }
  }

  close(): void {
    for (const server of Object.values(this.#servers)) server.close();
    this.#consoleServer.close();
    for (const socket of this.#sockets) socket.destroy();
  }

  #warn(error: string): void {
    this.#lane.send(logMessage('warn', 'cannot answer an HTTP request', { error }));
  }

  #serve(fd: number, mode: ConnectionMode): void {
    const socket = adopt(fd);
    if (socket === undefined) return this.#warn('too many open files');
    this.#sockets.add(socket);
    socket.once('close', () => {
      this.#sockets.delete(socket);
      if (this.#sockets.size === 0) this.#lane.send({ t: 'allClosed' });
    });
    if (typeof mode === 'string') this.#servers[mode].emit('connection', socket);
    else this.#consoleServer.serve(socket, mode.tls);
  }
}
