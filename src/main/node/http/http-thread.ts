/** The main side of the HTTP thread: starts it at the first connection, and hands it every connection. */
import type { Socket } from 'node:net';
import manifest from '../../../../package.json' with { type: 'json' };
import { Caller, ifAnswered, type Responder, threadStopped } from '../../../shared/lanes/calls.ts';
import type {
  ConnectionMode,
  FromHttp,
  HttpCalls,
  HttpThreadData,
  ManagerCalls,
  NodeState,
  ToHttp,
} from '../../../shared/lanes/http.ts';
import { SharedStoreIndex } from '../../../shared/lanes/store-index.ts';
import type { Component } from '../../kit/components.ts';
import type { Log } from '../../log.ts';
import { workerEntry } from '../../threads/entry.ts';
import type { Outlet } from '../../threads/thread-options.ts';
import { ThreadPool } from '../../threads/thread-pool.ts';
import { type LocalManager, threadCalls } from './thread-calls.ts';

export type HttpThreadOptions = {
  readonly node: () => NodeState;
  readonly manager: () => LocalManager | undefined;
  readonly engineSockets: () => readonly string[];
  readonly log: Log;
};

/** Connections that may wait for the thread to take them. */
const WAITING_MAX = 1024;

/** The thread has a shorter limit of its own. This one is for a thread that hangs. */
const DRAIN_TIMEOUT_MS = 4000;

type Waiting = { readonly socket: Socket; readonly mode: ConnectionMode };

/** Node can transfer only TCP sockets between threads, so the thread duplicates the descriptor. */
const descriptorOf = (socket: Socket): number => Number(Reflect.get(socket, '_handle')?.fd);

export class HttpThread implements Component {
  readonly name = 'HTTP thread';
  readonly #options: HttpThreadOptions;
  readonly #waiting = new Map<number, Waiting>();
  readonly #storeIndex = new SharedStoreIndex();
  readonly #caller = new Caller<HttpCalls>(
    { send: (message) => this.#pool?.lane(0)?.send(message) ?? false },
    () => threadStopped('HTTP'),
  );
  #pool: ThreadPool<ToHttp, FromHttp> | undefined;
  #responder: Responder<ManagerCalls> | undefined;
  #lastId = 0;
  #isStopped = false;

  constructor(options: HttpThreadOptions) {
    this.#options = options;
  }

  get isStarted(): boolean {
    return this.#pool !== undefined;
  }

  /** Takes over a connection that was accepted paused. */
  serve(socket: Socket, mode: ConnectionMode): void {
    if (this.#isStopped || this.#waiting.size >= WAITING_MAX) return void socket.destroy();
    const id = (this.#lastId += 1);
    this.#waiting.set(id, { socket, mode });
    if (this.#pool === undefined) return void this.#start();
    this.nodeChanged();
    this.#pool.lane(0)?.send({ t: 'connection', id, fd: descriptorOf(socket), mode });
  }

  nodeChanged(): void {
    this.#pool?.lane(0)?.send(this.#nodeMessage());
  }

  /** Terminates the thread as a crash would: for tests. */
  async kill(): Promise<void> {
    await this.#pool?.kill(0);
  }

  /** Resolves when clients have finished the polls that they have begun, within a few seconds. */
  async drain(): Promise<void> {
    await ifAnswered(this.#caller.call('drain', undefined, { timeoutMs: DRAIN_TIMEOUT_MS }));
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#pool?.stop();
    this.#closeWaiting();
  }

  #nodeMessage(): ToHttp {
    return { t: 'node', state: this.#options.node(), engineSockets: this.#options.engineSockets() };
  }

  async #start(): Promise<void> {
    const { log } = this.#options;
    const data: HttpThreadData = { version: manifest.version, storeIndex: this.#storeIndex.memory };
    this.#pool = new ThreadPool({
      name: 'http',
      entry: workerEntry('http'),
      threads: 1,
      log,
      data,
      onStart: (lane) => this.#onStart(lane),
      onMessages: (messages) => messages.forEach((message) => this.#handle(message)),
      onEnd: () => {
        this.#caller.failAll();
        void this.#responder?.abortAll();
      },
    });
    try {
      await this.#pool.start();
    } catch (error) {
      log.error({ error }, 'cannot start the HTTP thread; retrying at the next connection');
      this.#pool = undefined;
      this.#closeWaiting();
    }
  }

  #onStart(lane: Outlet<ToHttp>): void {
    this.#responder = threadCalls(lane, this.#options.manager, this.#storeIndex);
    lane.send(this.#nodeMessage());
    for (const [id, { socket, mode }] of this.#waiting) {
      lane.send({ t: 'connection', id, fd: descriptorOf(socket), mode });
    }
  }

  #handle(message: FromHttp): void {
    if (message.t === 'adopted') {
      this.#waiting.get(message.id)?.socket.destroy();
      this.#waiting.delete(message.id);
    } else if (message.t === 'reply') {
      this.#caller.receive(message);
    } else {
      this.#responder?.receive(message);
    }
  }

  #closeWaiting(): void {
    for (const { socket } of this.#waiting.values()) socket.destroy();
    this.#waiting.clear();
  }
}
