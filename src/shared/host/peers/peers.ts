/**
 * Connections to tasks on other nodes. Each is a stream of an HTTP/2 connection to that node, over mutual TLS
 * (MSH7). A request names a service and its port, never an address.
 */
import { connect, type Http2Session, type Http2Stream } from 'node:http2';
import type { Duplex } from 'node:stream';
import { connect as connectTls, type PeerCertificate, type SecureContext } from 'node:tls';
import { ioTimeout } from '../../kit/io-timeout.ts';
import { clientHeader } from './client-address.ts';
import type { Destination } from './core/backends.ts';
import { CALLER_HEADER, PEER } from './peer-limits.ts';
import { PeerSession } from './peer-session.ts';
import { widenConnection, WideStreams, WINDOW_BYTES } from '../flow-control.ts';
import { budgetBytes, isSmallNode } from '../memory-budget.ts';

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

export const isPeerStream = (stream: Duplex): stream is Http2Stream => 'session' in stream;

/** The connection to the node that carries this stream; undefined for a direct connection to a task. */
export const sessionOf = (stream: Duplex): Http2Session | undefined =>
  isPeerStream(stream) ? stream.session : undefined;

export class Peers {
  /** The nodes that do not respond, in this node's view of its peers. They are tried last. */
  silent: ReadonlySet<string> = new Set();
  /** Whether streams may outlast a silence (PEER7). A retired thread would not learn that their tasks are replaced. */
  keepsStreams = true;
  readonly #identity: () => PeerIdentity | undefined;
  readonly #onSuspect: ((nodeId: string) => void) | undefined;
  /** Each slow client fills a window with its response. Other nodes have the memory for that. */
  readonly #wideStreams = isSmallNode() ? WideStreams.within(budgetBytes('ports')) : undefined;
  /** By address. */
  readonly #sessions = new Map<string, Set<PeerSession>>();

  /** `onSuspect` is called when a request finds a node silent that is not known to be. */
  constructor(identity: () => PeerIdentity | undefined, onSuspect?: (nodeId: string) => void) {
    this.#identity = identity;
    this.#onSuspect = onSuspect;
  }

  /** Closes the sessions gracefully, so that new connections use the current identity. */
  renew(): void {
    for (const all of this.#sessions.values()) for (const { http } of all) http.close();
  }

  end(): void {
    for (const all of this.#sessions.values()) for (const session of all) session.destroy();
  }

  isConnected(address: string): boolean {
    const all = [...(this.#sessions.get(address) ?? [])];
    return all.some(({ isOpen, http }) => isOpen && !http.connecting);
  }

  /** For a request that waits: whether the node still responds on its session. */
  async responds({ nodeId }: Peer, session: PeerSession): Promise<boolean> {
    const isThere = await session.answers(PEER.silenceMs);
    if (!isThere && !this.silent.has(nodeId)) this.#onSuspect?.(nodeId);
    return isThere;
  }

  /** Starts to connect, unless there is a connection. */
  connect(peer: Peer): void {
    this.session(peer);
  }

  /**
   * Connects to one of the peer's tasks; undefined if none accepts.
   * @param isNeeded whether the connection should outlast a silence of the peer
   */
  reach(
    peer: Peer,
    destination: Destination,
    isNeeded?: () => boolean,
  ): Promise<Duplex | undefined> {
    const session = this.session(peer);
    if (session === undefined) return Promise.resolve(undefined);
    return new Promise((resolve) => {
      const stream = session.request(pathOf(destination), {
        [CALLER_HEADER]: destination.caller,
        ...clientHeader(destination.client),
      });
      if (isNeeded !== undefined) session.keep(stream, () => this.keepsStreams && isNeeded());
      // A graceful close would wait for a session that may never connect.
      const giveUp = (): void => void stream.destroy();
      const cancel = ioTimeout(PEER.answerMs, giveUp);
      let hasResponse = false;
      // Starting again would only give a slow node more work.
      const onSilent = (): void => {
        if (!stream.destroyed && isNeeded?.() === true) silence.refresh();
        else giveUp();
      };
      const silence = setTimeout(() => {
        void this.responds(peer, session).then((isThere) => isThere || hasResponse || onSilent());
      }, PEER.silenceMs);
      stream.on('error', () => stream.destroy());
      stream.once('response', (headers) => {
        hasResponse = true;
        cancel();
        clearTimeout(silence);
        if (headers[':status'] === 200) resolve(stream);
        else stream.close();
      });
      stream.once('close', () => {
        cancel();
        clearTimeout(silence);
        resolve(undefined);
      });
    });
  }

  /** Undefined until this node has its certificate. */
  session(peer: Peer): PeerSession | undefined {
    const congested: PeerSession[] = [];
    for (const known of this.#sessions.get(peer.address) ?? []) {
      if (!known.isOpen) continue;
      if (!known.isCongested || congested.push(known) === PEER.connections) return known;
    }
    const identity = this.#identity();
    return identity && this.#open(peer, identity);
  }

  #open({ nodeId, address }: Peer, identity: PeerIdentity): PeerSession {
    const url = new URL(`https://${address}`);
    const socket = connectTls({
      host: url.hostname.replace(/^\[(.*)\]$/, '$1'),
      port: Number(url.port || 443),
      ALPNProtocols: ['h2'],
      secureContext: identity.context,
      minVersion: 'TLSv1.3',
      // A node is authenticated by its ID, not by its address.
      servername: nodeId,
      checkServerIdentity: (_name, certificate) =>
        nodeOf(certificate, identity.clusterId) === nodeId ? undefined : NOT_ASKED,
    });
    const http = connect(url, {
      createConnection: () => socket,
      settings: {
        enablePush: false,
        initialWindowSize:
          this.#wideStreams === undefined ? WINDOW_BYTES.wide : WINDOW_BYTES.narrow,
      },
      peerMaxConcurrentStreams: PEER.streams,
      maxSessionMemory: PEER.sessionMegabytes,
    });
    const session = new PeerSession(http, socket, this.#wideStreams);
    widenConnection(http);
    http.on('error', () => session.destroy());
    const all = this.#sessions.getOrInsert(address, new Set()).add(session);
    socket.once('close', () => {
      all.delete(session);
      if (all.size === 0) this.#sessions.delete(address);
    });
    return session;
  }
}

const NOT_ASKED = new Error('a different node responded at that address');
