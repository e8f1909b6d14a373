/**
 * Accepts connections from other nodes. It connects them only to ports that local tasks have opened, and never
 * forwards them to a third node (MSH7).
 */
import {
  createSecureServer,
  type Http2SecureServer,
  type Http2Session,
  type Http2Stream,
  type IncomingHttpHeaders,
  type OutgoingHttpHeaders,
  type ServerHttp2Session,
  type ServerHttp2Stream,
} from 'node:http2';
import { TLSSocket } from 'node:tls';
import type { Duplex } from 'node:stream';
import { PortConfigProtocol } from '../../wire/gen/types.ts';
import { widenConnection, WINDOW_BYTES } from '../flow-control.ts';
import { Listeners } from '../listeners/listeners.ts';
import { destroyAfterReset } from '../socket-options.ts';
import { pipeBoth, cut } from './pipe-both.ts';
import { clientIn } from './client-address.ts';
import { CONTAINER_PATH } from './container-check.ts';
import { answerAboutContainer } from './lease-renewal.ts';
import type { Destination } from './core/backends.ts';
import { PEER, REQUEST_PATH } from './peer-limits.ts';
import type { PeerRequests } from './peer-requests.ts';
import { nodeOf } from './peers.ts';
import { callerIn, type PortLimits } from './port-limits.ts';
import type { OnActivity, Traffic } from './traffic.ts';
import { relayToVolumes, VOLUMES_PATH } from './volume-relay.ts';
import type { Account } from './accounts.ts';
import { receiveTables, TABLES_PATH, type TakeTables } from './pushed-tables.ts';
import { PeerPort } from './peer-port.ts';

/** The node's certificate and key, and the root CA that verifies peers; PEM. */
export type ShownIdentity = {
  readonly clusterId: string;
  readonly cert: string;
  readonly key: string;
  readonly ca: string;
};

export type PeerServerOptions = {
  readonly identity: ShownIdentity;
  /** Whether the node was removed from the cluster. */
  readonly isRevoked: (nodeId: string) => boolean;
  /** Whether to answer this address. By default, the certificate alone decides. */
  readonly allows?: (address: string) => boolean;
  readonly reach: (destination: Destination) => Promise<Duplex | undefined>;
  readonly requests: Pick<PeerRequests, 'serve'>;
  readonly host: { readonly limits: PortLimits; readonly traffic: Traffic };
  readonly takeTables?: TakeTables;
  /** Where the volumes thread accepts transfers. */
  readonly transferSocket?: string | undefined;
};

export class PeerServer {
  readonly #options: PeerServerOptions;
  readonly #server: Http2SecureServer;
  readonly #port: PeerPort;
  /** The peer's node ID for each session; empty if it is not a node of this cluster. */
  readonly #sessions = new Map<Http2Session, string>();
  #clusterId: string;
  #isRetired = false;

  constructor(options: PeerServerOptions) {
    const { clusterId, ...secrets } = options.identity;
    this.#options = options;
    this.#clusterId = clusterId;
    this.#server = createSecureServer({
      ...secrets,
      requestCert: true,
      rejectUnauthorized: true,
      minVersion: 'TLSv1.3',
      settings: {
        initialWindowSize: WINDOW_BYTES.wide,
        maxConcurrentStreams: PEER.streams,
      },
      maxSessionMemory: PEER.sessionMegabytes,
      streamResetBurst: PEER.resetsPerSecond,
      streamResetRate: PEER.resetsPerSecond,
    });
    this.#port = new PeerPort((socket) => this.#server.emit('connection', socket), options.allows);
    this.#server.on('secureConnection', destroyAfterReset);
    this.#server.on('session', (session) => {
      const caller = this.#callerOf(session);
      if (caller !== '' && !options.isRevoked(caller)) this.#port.trust(session.socket);
      this.#sessions.set(session, caller);
      widenConnection(session);
      session.on('error', () => session.destroy());
      session.once('close', () => this.#sessions.delete(session));
      if (this.#isRetired) session.close();
    });
    this.#server.on('stream', (stream, headers) => {
      if (isAnswerable(stream)) void this.#serve(stream, headers);
    });
    this.#server.on('tlsClientError', (_error, socket) => socket.destroy());
  }

  /** Resolves with the port. Rejects if it cannot be bound. */
  listen(host: string, port: number, listeners = new Listeners()): Promise<number> {
    return this.#port.listen(host, port, listeners);
  }

  renew({ clusterId, ...secrets }: ShownIdentity): void {
    this.#clusterId = clusterId;
    this.#server.setSecureContext({ ...secrets, minVersion: 'TLSv1.3' });
  }

  /** Other nodes send new connections elsewhere from now on; open ones continue. */
  stopAccepting(): void {
    this.#port.close();
    this.retire();
  }

  /** Other nodes open a new session for new connections. Each old one closes after its last stream. */
  retire(): void {
    this.#isRetired = true;
    for (const session of this.#sessions.keys()) session.close();
  }

  close(): void {
    this.#port.close();
    for (const session of this.#sessions.keys()) session.destroy();
  }

  #callerOf({ socket }: ServerHttp2Session): string {
    const certificate = socket instanceof TLSSocket ? socket.getPeerCertificate() : undefined;
    return certificate === undefined ? '' : nodeOf(certificate, this.#clusterId);
  }

  async #serve(stream: ServerHttp2Stream, headers: IncomingHttpHeaders): Promise<void> {
    stream.on('error', () => stream.destroy());
    const respond = (response: OutgoingHttpHeaders): void => {
      if (!stream.destroyed && !stream.closed) stream.respond(response, { endStream: true });
    };
    const answer = (status: number): void => respond({ ':status': status });
    const caller = (stream.session && this.#sessions.get(stream.session)) ?? '';
    if (caller === '' || this.#options.isRevoked(caller)) {
      answer(403);
      return;
    }
    const path = headers[':path'] ?? '';
    if (path === REQUEST_PATH) {
      const { requests, host } = this.#options;
      if (!requests.serve(stream, headers, host.limits)) answer(503);
      return;
    }
    if (path === CONTAINER_PATH) {
      respond(await answerAboutContainer(stream, headers));
      return;
    }
    const { transferSocket, takeTables } = this.#options;
    if (path === TABLES_PATH && takeTables !== undefined) {
      answer(await receiveTables(stream, Number(headers['content-length']), takeTables));
      return;
    }
    if (path === VOLUMES_PATH && transferSocket !== undefined) {
      relayToVolumes(stream, caller, transferSocket);
      return;
    }
    const [, serviceId = '', protocol, target] = path.split('/');
    const destination = {
      serviceId,
      protocol: Number(protocol),
      target: Number(target),
      caller: callerIn(headers),
      client: clientIn(headers),
    };
    const admitted = this.#admit(stream, destination);
    const task = admitted && (await this.#options.reach(destination));
    if (admitted === undefined || task === undefined) {
      answer(503);
    } else if (stream.destroyed) {
      task.destroy();
    } else {
      stream.respond({ ':status': 200 });
      const { account, onActivity } = admitted;
      onActivity(false);
      account.setTask(task);
      this.#options.host.traffic.addTask(task);
      pipeBoth(stream, task, (bytes, isFromClient) => {
        account.moved(bytes);
        onActivity(isFromClient);
      });
    }
  }

  /** Counts the stream against its port's limit until it closes. Undefined if there is no room for it. */
  #admit(
    stream: Duplex,
    destination: Destination,
  ): { account: Account; onActivity: OnActivity } | undefined {
    const { limits, traffic } = this.#options.host;
    if (destination.protocol === PortConfigProtocol.UDP) {
      const flow = limits.flow(destination, () => cut(stream));
      if (flow !== undefined) stream.once('close', flow.release);
      return (
        flow && { account: limits.account(destination, { client: stream }), onActivity: flow.touch }
      );
    }
    const account = limits.connection(destination, stream);
    return account && { account, onActivity: traffic.add(stream) };
  }
}

const isAnswerable = (stream: Http2Stream): stream is ServerHttp2Stream => 'respond' in stream;
