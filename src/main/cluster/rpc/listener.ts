/**
 * The gRPC listeners: TCP for nodes and clients, and this node's control socket.
 *
 * TLS is terminated here, before gRPC. A client certificate is optional, but must verify if
 * present. Clients without ALPN are served too, because a Docker Engine omits ALPN after its first
 * certificate renewal. The caller chooses each listener's services.
 */
import { constants, type X509Certificate } from 'node:crypto';
import { chmod } from 'node:fs/promises';
import net from 'node:net';
import tls from 'node:tls';
import type { ServerOptions } from '@grpc/grpc-js';
import { atMost } from '../../../shared/kit/async-streams.ts';
import { parseCertificates } from '../../base/x509/chains.ts';
import { prepareSocketPath } from '../../base/kit/socket-path.ts';
import type { Log } from '../../log.ts';
import {
  type Admission,
  admitAsSelf,
  admitByCertificate,
  type LinkPeer,
  peerOf,
} from './admission.ts';
import type { Identity, Policy, Records } from './authorise.ts';
import { LINK } from './connection.ts';
import { HandshakeQueue } from './handshake-queue.ts';
import { RequestQueue } from './request-queue.ts';
import type { Gate } from './calls.ts';
import { LiveCalls } from './live-calls.ts';
import { type LocalCall, LocalCalls } from './local-calls.ts';
import type { Implementation, Relay } from './service.ts';
import type { Method } from '../../../shared/rpc/service.ts';
import { GrpcServer } from './grpc-server.ts';
import { clientCertificate } from './peer-certificate.ts';
import { subjectOf } from './subject.ts';
import { budgetBytes } from '../../../shared/host/memory-budget.ts';
import { CONNECTION_BYTES, MeteredConnections } from '../../../shared/host/metered-connections.ts';

/** A node's certificate, key and trusted roots, all in PEM. */
export type Credentials = {
  /** Leaf first, then intermediates. */
  readonly certificatePem: string;
  readonly keyPem: string;
  readonly rootPem: string;
};

type ListenerLimits = { readonly [K in keyof typeof LISTENER_LIMITS]: number };

const LISTENER_LIMITS = {
  /** Largest request message. */
  receiveBytesMax: 4 << 20,
  /** Calls of one connection; further ones wait at the client. */
  streamsMax: Infinity,
  /** A client that has not finished its TLS handshake by then is dropped. */
  handshakeTimeoutMs: 10_000,
  /** What connections hold together until they have shown a current node's certificate. */
  anonymousBytes: budgetBytes('rpc'),
  /** A connection without any call is closed after this. */
  idleConnectionMs: 300_000,
  /** How often a connection is checked for silence. */
  keepaliveMs: 20_000,
  /** How long `stop` waits for calls in progress. */
  stopGraceMs: 8000,
  /** How long `stop` then waits for responses to be sent. */
  flushMs: 250,
} as const;

/** For TCP clients without a current node's certificate. They make only the few small calls of a join. */
export const ANONYMOUS_LIMITS = {
  messageBytes: 32 << 10,
  streams: 8,
  receivedBytes: 256 << 10,
  /** A joining node gives up a call after five seconds, and reconnects after a longer pause. */
  silenceMs: 15_000,
  lifetimeMs: 60_000,
} as const;

/** Forward-secret authenticated ciphers only, as SwarmKit's servers offer them. */
const CIPHERS = [
  'TLS_AES_128_GCM_SHA256',
  'TLS_AES_256_GCM_SHA384',
  'TLS_CHACHA20_POLY1305_SHA256',
  'ECDHE-ECDSA-AES256-GCM-SHA384',
  'ECDHE-RSA-AES256-GCM-SHA384',
  'ECDHE-ECDSA-AES128-GCM-SHA256',
  'ECDHE-RSA-AES128-GCM-SHA256',
  'ECDHE-ECDSA-CHACHA20-POLY1305',
  'ECDHE-RSA-CHACHA20-POLY1305',
].join(':');

type CommonOptions = {
  readonly credentials: Credentials;
  readonly services: readonly Implementation[];
  readonly log: Log;
  readonly limits?: Partial<ListenerLimits>;
  /** Returns a relay for a call, or `undefined` to answer it locally, which is the default. */
  readonly route?: (method: Method) => Relay | undefined;
  /** Takes the links that nodes open. Without it, none are offered. */
  readonly onLink?: (socket: tls.TLSSocket, peer: LinkPeer) => void;
};

export type TcpOptions = CommonOptions & {
  readonly host: string;
  /** 0 picks a free port, which `address` reports. */
  readonly port: number;
  readonly policy: Policy;
};

export type SocketOptions = CommonOptions & {
  readonly path: string;
  /** This node's identity, which calls over its control socket get. */
  readonly self: () => Identity & { readonly remoteAddress: string };
};

export type Listener = AsyncDisposable & {
  /** `host:port`, or the socket's path. */
  readonly address: string;
  /** The TCP port; 0 for a socket. */
  readonly port: number;
  /** Whether the listener is overloaded: handshakes are queued, or were recently dropped. */
  readonly isBehind: boolean;
  /** The number of queued calls. */
  readonly callsInLine: number;
  /** Sets the certificate and trusted roots for new connections. */
  readonly useCredentials: (credentials: Credentials) => void;
  /** Authorises the open response streams again, and ends those that are now refused. */
  readonly reauthorise: () => void;
  /** Stops accepting calls, waits up to `graceMs` for current ones, then closes all connections. */
  readonly stop: (graceMs?: number) => Promise<void>;
};

export type SocketListener = Listener & {
  /** A call from another thread of this process, treated like one on the socket. */
  readonly call: (call: LocalCall) => Promise<void>;
};

const secureContext = ({ certificatePem, keyPem }: Credentials): tls.SecureContextOptions => ({
  cert: certificatePem,
  key: keyPem,
  // peer-certificate.ts verifies clients. With roots, OpenSSL would do that too, and send the root to each.
  ca: [],
  minVersion: 'TLSv1.2',
  ciphers: CIPHERS,
  honorCipherOrder: true,
  // A resumed session would skip verification against the current roots.
  secureOptions: constants.SSL_OP_NO_TICKET,
});

/** The listen backlog; the kernel has its own limit too. */
const BACKLOG = 4096;

const NO_BYTES = Buffer.alloc(0);

const serverOptions = (limits: ListenerLimits): ServerOptions => ({
  'grpc.max_receive_message_length': limits.receiveBytesMax,
  ...(limits.streamsMax < Infinity && { 'grpc.max_concurrent_streams': limits.streamsMax }),
  'grpc.max_send_message_length': -1,
  'grpc.max_connection_idle_ms': limits.idleConnectionMs,
  'grpc.enable_channelz': 0,
});

const ANONYMOUS_OPTIONS: ServerOptions = {
  'grpc.max_receive_message_length': ANONYMOUS_LIMITS.messageBytes,
  'grpc.max_concurrent_streams': ANONYMOUS_LIMITS.streams,
  'grpc-node.max_session_memory': 1,
  'grpc.enable_channelz': 0,
};

/** One accepted port or socket with its gRPC server. */
class TlsListener {
  readonly local: LocalCalls;
  readonly #grpc: GrpcServer;
  /** gRPC's limits apply to a whole server, so anonymous clients have their own. */
  #anonymousGrpc: GrpcServer | undefined;
  readonly #newAnonymousGrpc: () => GrpcServer;
  /** Undefined for the control socket, whose clients are trusted. */
  readonly #anonymous: MeteredConnections | undefined;
  readonly #net: net.Server;
  readonly #tls: tls.Server;
  readonly #handshakes: HandshakeQueue<net.Socket>;
  /** TCP sockets in a handshake. */
  readonly #handshaking = new Set<net.Socket>();
  /** The TLS sockets handed to gRPC. */
  readonly #served = new Set<net.Socket>();
  /** The roots for verifying client certificates. */
  #roots: readonly X509Certificate[];
  readonly #records: Records | undefined;
  readonly #log: Log;
  readonly #onLink: CommonOptions['onLink'];
  readonly #admission: Admission;
  readonly #limits: ListenerLimits;
  readonly #calls = new LiveCalls();
  readonly #line = new RequestQueue();
  /** Separate, so that the calls and handshakes of members never queue behind those of strangers. */
  readonly #anonymousLine = new RequestQueue();
  #stopped: Promise<void> | undefined;
  readonly #onSocketError = (error: Error): void =>
    this.#log.debug({ error }, 'a connection failed');

  constructor(options: CommonOptions, admission: Admission, policy?: Policy) {
    this.#onLink = options.onLink;
    this.#admission = admission;
    const limits = { ...LISTENER_LIMITS, ...options.limits };
    this.#log = options.log;
    this.#limits = limits;
    this.#roots = parseCertificates(options.credentials.rootPem);
    this.#records = policy;
    const route = options.route ?? (() => undefined);
    const { log } = options;
    const { admit, screen } = admission;
    const gate: Gate = {
      admit,
      screen,
      peer: peerOf,
      route,
      calls: this.#calls,
      line: this.#line,
      log,
    };
    this.local = new LocalCalls(options.services, gate);
    this.#grpc = new GrpcServer(options.services, gate, serverOptions(limits));
    this.#newAnonymousGrpc = () =>
      new GrpcServer(
        options.services,
        { ...gate, line: this.#anonymousLine, refusesCompression: true },
        ANONYMOUS_OPTIONS,
      );
    this.#anonymous =
      policy && new MeteredConnections({ ...ANONYMOUS_LIMITS, bytes: limits.anonymousBytes });
    this.#tls = tls.createServer({
      ...secureContext(options.credentials),
      requestCert: true,
      rejectUnauthorized: false,
      // An ALPN list would be copied for every connection, and each copy would pin a buffer page.
      ALPNCallback: ({ protocols }) =>
        protocols.find((name) => name === 'h2' || (name === LINK.protocol && this.#onLink)),
      handshakeTimeout: limits.handshakeTimeoutMs,
    });
    this.#handshakes = new HandshakeQueue(
      (socket) => this.#shakeHands(socket),
      (run) => this.#line.add(run),
    );
    // Paused, so that a client's data stays in the kernel until its handshake starts.
    this.#net = net.createServer({ pauseOnConnect: true }, (socket) => this.#onConnection(socket));
    this.#tls.on('secureConnection', (socket) => this.#accept(socket));
    this.#tls.on('tlsClientError', (error, socket) => {
      this.#log.debug({ error, from: socket.remoteAddress }, 'a TLS handshake failed');
      socket.destroy();
    });
  }

  listen(where: net.ListenOptions): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#net.once('error', reject);
      this.#net.listen({ backlog: BACKLOG, ...where }, () => {
        this.#net.removeListener('error', reject);
        this.#net.on('error', (error) => this.#log.error({ error }, 'a listener failed'));
        resolve();
      });
    });
  }

  get port(): number {
    const address = this.#net.address();
    return typeof address === 'object' && address !== null ? address.port : 0;
  }

  get isBehind(): boolean {
    return this.#handshakes.delaysMembers;
  }

  get callsInLine(): number {
    return this.#line.size + this.#anonymousLine.size;
  }

  useCredentials(credentials: Credentials): void {
    this.#tls.setSecureContext(secureContext(credentials));
    this.#roots = parseCertificates(credentials.rootPem);
  }

  reauthorise(): void {
    this.#calls.reauthorise();
  }

  stop(graceMs: number = this.#limits.stopGraceMs): Promise<void> {
    this.#stopped ??= this.#stop(graceMs);
    return this.#stopped;
  }

  #onConnection(socket: net.Socket): void {
    socket.on('error', this.#onSocketError);
    this.#handshakes.add(socket, this.#anonymous?.add(socket, CONNECTION_BYTES.plain));
  }

  #shakeHands(socket: net.Socket): void {
    this.#anonymous?.charge(socket, CONNECTION_BYTES.tls);
    if (socket.destroyed) return this.#handshakes.ended(socket);
    if (socket.remotePort === undefined) {
      // The control socket, which needs no limit, or a closed socket, which TLS detects.
      this.#handshakes.ended(socket);
    } else {
      this.#handshaking.add(socket);
      socket.once('close', () => this.#shookHands(socket));
    }
    this.#tls.emit('connection', socket);
  }

  #accept(socket: tls.TLSSocket): void {
    this.#shookHands(this.#anonymous?.transportOf(socket));
    socket.on('error', this.#onSocketError);
    let certificate: X509Certificate | undefined;
    try {
      certificate = clientCertificate(socket, this.#roots, this.#records);
    } catch (error) {
      this.#log.debug({ error, from: socket.remoteAddress }, 'refused a client certificate');
      socket.destroy();
      return;
    }
    const peer = this.#admission.nodeOf(certificate);
    const isMember = peer !== undefined && !this.#admission.isRemoved(peer.nodeId);
    if (isMember) {
      this.#anonymous?.release(socket);
      this.#handshakes.memberCame();
    }
    if (socket.alpnProtocol === LINK.protocol) {
      if (peer === undefined) socket.destroy();
      else this.#onLink?.(socket, peer);
      return;
    }
    // gRPC reads this to decide whether there is a client certificate.
    socket.authorized = certificate !== undefined;
    // gRPC calls this for every call, and Node would rebuild the object each time. Only the subject
    // is used; the rest would occupy memory for the connection's lifetime.
    const names =
      certificate === undefined ? {} : { subject: subjectOf(certificate), raw: NO_BYTES };
    Object.defineProperty(socket, 'getPeerCertificate', { value: () => names });
    if (socket.alpnProtocol === false) Object.assign(socket, { alpnProtocol: 'h2' });
    this.#served.add(socket);
    socket.once('close', () => this.#served.delete(socket));
    if (isMember) {
      // Workers are many, and upload only logs, which must not delay their heartbeats.
      this.#grpc.serve(socket, { isWide: !peer.isWorker, keepaliveMs: this.#limits.keepaliveMs });
    } else {
      (this.#anonymousGrpc ??= this.#newAnonymousGrpc()).serve(socket);
      this.#anonymous?.charge(socket, CONNECTION_BYTES.http2);
    }
  }

  #shookHands(socket: net.Socket | undefined): void {
    if (socket !== undefined && this.#handshaking.delete(socket)) this.#handshakes.ended(socket);
  }

  async #stop(graceMs: number): Promise<void> {
    const closed = new Promise<void>((resolve) => this.#net.close(() => resolve()));
    const backends = [this.#grpc, this.#anonymousGrpc].filter((each) => each !== undefined);
    for (const { server } of backends) server.tryShutdown(() => undefined); // sends GOAWAY on every connection
    this.local.close();
    this.#handshakes.clear();
    for (const socket of this.#handshaking.values()) socket.destroy();
    await atMost(graceMs, this.#calls.idle());
    this.#calls.endAll();
    // Let the last responses flush, then disconnect clients that have not closed.
    await atMost(Math.min(graceMs, LISTENER_LIMITS.flushMs), closed);
    for (const socket of this.#served) socket.destroy();
    for (const socket of this.#handshaking.values()) socket.destroy();
    for (const { server } of backends) server.forceShutdown();
    await closed;
  }
}

function facade(listener: TlsListener, address: string, stop: Listener['stop']): Listener {
  return {
    address,
    port: listener.port,
    get isBehind() {
      return listener.isBehind;
    },
    get callsInLine() {
      return listener.callsInLine;
    },
    useCredentials: (credentials) => listener.useCredentials(credentials),
    reauthorise: () => listener.reauthorise(),
    stop,
    [Symbol.asyncDispose]: () => stop(),
  };
}

/**
 * Listens on a TCP port for nodes and clients.
 *
 * @throws when the address cannot be bound, or the certificate and key do not fit.
 */
export async function listenTcp(options: TcpOptions): Promise<Listener> {
  const { policy } = options;
  const listener = new TlsListener(options, admitByCertificate(policy), policy);
  await listener.listen({ host: options.host, port: options.port });
  const host = options.host.includes(':') ? `[${options.host}]` : options.host;
  return facade(listener, `${host}:${listener.port}`, (graceMs) => listener.stop(graceMs));
}

/**
 * Listens on this node's control socket. A file left behind by a dead process is replaced.
 *
 * @throws when another process answers on the socket, or the path is too long.
 */
export async function listenSocket(options: SocketOptions): Promise<SocketListener> {
  const { path } = options;
  await prepareSocketPath(path, 'the control socket');
  const listener = new TlsListener(options, admitAsSelf(options.self));
  await listener.listen({ path });
  await chmod(path, 0o600);
  const call: SocketListener['call'] = (local) => listener.local.call(local);
  return Object.assign(
    facade(listener, path, (graceMs) => listener.stop(graceMs)),
    { call },
  );
}
