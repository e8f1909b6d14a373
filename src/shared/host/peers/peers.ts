/**
 * Connections to tasks on other nodes. Each is a stream of an HTTP/2 connection to that node, over mutual TLS
 * (MSH7). A request names a service and its port, never an address.
 */
import { connect, type Http2Session, type Http2Stream } from 'node:http2';
import type { Duplex } from 'node:stream';
import type { PeerCertificate, SecureContext } from 'node:tls';
import type { Destination } from './core/backends.ts';
import { PEER } from './peer-limits.ts';
import { PeerSession } from './peer-session.ts';

export type Peer = { readonly nodeId: string; readonly address: string };

/** This node's TLS identity and the root CA that it trusts. */
export type PeerIdentity = {
  readonly clusterId: string;
  readonly context: SecureContext;
};

/** The node ID in a verified certificate; empty if it is from another cluster. */
export const nodeOf = ({ subject }: Pick<PeerCertificate, 'subject'>, clusterId: string): string =>
  one(subject.O) === clusterId ? one(subject.CN) : '';

const one = (value: string | readonly string[] | undefined): string =>
  (typeof value === 'string' ? value : value?.[0]) ?? '';

export const pathOf = ({ serviceId, protocol, target }: Destination): string =>
  `/${serviceId}/${protocol}/${target}`;

const isPeerStream = (stream: Duplex): stream is Http2Stream => 'session' in stream;

/** The connection to the node that carries this stream; undefined for a direct connection to a task. */
export const sessionOf = (stream: Duplex): Http2Session | undefined =>
  isPeerStream(stream) ? stream.session : undefined;

export class Peers {
  readonly #identity: () => PeerIdentity | undefined;
  readonly #sessions = new Map<string, PeerSession>();

  constructor(identity: () => PeerIdentity | undefined) {
    this.#identity = identity;
  }

  /** Closes the sessions gracefully, so that new connections use the current identity. */
  renew(): void {
    for (const { http } of this.#sessions.values()) http.close();
    this.#sessions.clear();
  }

  end(): void {
    for (const { http } of this.#sessions.values()) http.destroy();
    this.#sessions.clear();
  }

  isConnected(address: string): boolean {
    const session = this.#sessions.get(address);
    return session?.isOpen === true && !session.http.connecting;
  }

  /** Starts to connect, unless there is a connection. */
  connect(peer: Peer): void {
    this.session(peer);
  }

  /** Connects to one of the peer's tasks; undefined if none accepts. */
  reach(peer: Peer, destination: Destination): Promise<Duplex | undefined> {
    const session = this.session(peer);
    if (session === undefined) return Promise.resolve(undefined);
    return new Promise((resolve) => {
      const stream = session.request(pathOf(destination));
      // A graceful close would wait for a session that may never connect.
      const giveUp = (): void => void stream.destroy();
      const timer = setTimeout(giveUp, PEER.answerMs);
      const silence = setTimeout(() => {
        void session.answers(PEER.silenceMs).then((isThere) => isThere || giveUp());
      }, PEER.silenceMs);
      stream.on('error', () => stream.destroy());
      stream.once('response', (headers) => {
        clearTimeout(timer);
        clearTimeout(silence);
        if (headers[':status'] === 200) resolve(stream);
        else stream.close();
      });
      stream.once('close', () => {
        clearTimeout(timer);
        clearTimeout(silence);
        resolve(undefined);
      });
    });
  }

  /** Undefined until this node has its certificate. */
  session({ nodeId, address }: Peer): PeerSession | undefined {
    const known = this.#sessions.get(address);
    if (known?.isOpen === true) return known;
    const identity = this.#identity();
    if (identity === undefined) return undefined;
    const http = connect(`https://${address}`, {
      secureContext: identity.context,
      minVersion: 'TLSv1.3',
      // A node is authenticated by its ID, not by its address.
      servername: nodeId,
      checkServerIdentity: (_name, certificate) =>
        nodeOf(certificate, identity.clusterId) === nodeId ? undefined : NOT_ASKED,
      settings: { enablePush: false, initialWindowSize: PEER.streamWindow },
      peerMaxConcurrentStreams: PEER.streams,
      maxSessionMemory: PEER.sessionMegabytes,
    });
    const session = new PeerSession(http);
    http.once('connect', () => {
      // Node.js also emits this for a session that was destroyed while connecting.
      if (!http.destroyed) http.setLocalWindowSize(PEER.sessionWindow);
    });
    http.on('error', () => http.destroy());
    http.setTimeout(PEER.idleMs, () => http.close());
    const forget = (): void => {
      if (this.#sessions.get(address) === session) this.#sessions.delete(address);
    };
    http.once('close', forget);
    http.once('goaway', forget);
    this.#sessions.set(address, session);
    return session;
  }
}

const NOT_ASKED = new Error('a different node responded at that address');
