/** The tasks of another node, which forwards requests to them (src/shared/host/peers/http/peer-protocol.ts). */
import type { ClientHttp2Stream } from 'node:http2';
import {
  type Attempt,
  type Backend,
  isRepeatable,
  type Receiver,
  type TaskRequest,
} from '../../shared/host/peers/http/attempt.ts';
import {
  encodeField,
  PEER_HEADER,
  readFailure,
  readResponse,
  readTrailers,
} from '../../shared/host/peers/http/peer-protocol.ts';
import {
  type ResponseHeaders,
  StreamAttempt,
} from '../../shared/host/peers/http/stream-attempt.ts';
import { whenConnected } from '../../shared/host/peers/http/streams.ts';
import { PEER, REQUEST_PATH } from '../../shared/host/peers/peer-limits.ts';
import type { PeerSession } from '../../shared/host/peers/peer-session.ts';
import type { Peer, Peers } from '../../shared/host/peers/peers.ts';

const CONNECT_MS = 3000;

/** Sessions whose last ping went unanswered. They get no requests, which could not be repeated elsewhere. */
const silent = new WeakSet<PeerSession>();

async function probe(session: PeerSession): Promise<boolean> {
  const isThere = await session.answers(PEER.silenceMs);
  if (isThere) silent.delete(session);
  else silent.add(session);
  return isThere;
}

export class PeerBackend implements Backend {
  readonly key: string;
  readonly #peer: Peer;
  readonly #peers: Peers;

  /** A node that has failed for one service may still serve the others. */
  constructor(peer: Peer, serviceId: string, peers: Peers) {
    this.key = `${peer.nodeId} ${serviceId}`;
    this.#peer = peer;
    this.#peers = peers;
  }

  send(request: TaskRequest, receiver: Receiver): Attempt {
    return new PeerAttempt(this.#peers.session(this.#peer), request, receiver);
  }
}

class PeerAttempt extends StreamAttempt {
  #hasResponse = false;

  constructor(session: PeerSession | undefined, request: TaskRequest, receiver: Receiver) {
    super(receiver);
    if (session === undefined) this.fail('unsent', 'this node has no certificate yet');
    else void this.#send(session, request);
  }

  protected onResponse(stream: ClientHttp2Stream, headers: ResponseHeaders): void {
    this.#hasResponse = true;
    const response = readResponse(headers[PEER_HEADER.response]);
    if (response === undefined) {
      const failure = readFailure(headers[PEER_HEADER.failure]);
      if (failure !== undefined) this.fail(...failure);
      else if (headers[':status'] === 200) this.fail('lost', 'malformed response from a node');
      else this.fail('unsent', `the task's node answered with status ${headers[':status']}`);
    } else if (response[0] === 101) {
      if (this.end()) this.receiver.onUpgrade(response[1], stream);
    } else {
      this.relay(stream, (trailers) => readTrailers(trailers[PEER_HEADER.trailers]));
      this.receiver.onHead(...response);
    }
  }

  async #send(session: PeerSession, request: TaskRequest): Promise<void> {
    const problem = await whenConnected(session.http, CONNECT_MS);
    if (problem !== '') return this.fail('unsent', `cannot connect to the task's node: ${problem}`);
    if (silent.has(session) && !(await probe(session))) return this.fail('unsent', SILENT);
    if (this.isOver) return;
    if (!session.isOpen) return this.fail('unsent', "the task's node has closed the connection");
    const field = encodeField(request);
    if (field === undefined) return this.fail('invalid', "the request's headers are too large");
    const isComplete = !request.hasBody && !request.isWebSocket;
    const stream = session.request(REQUEST_PATH, { [PEER_HEADER.request]: field }, isComplete);
    this.watch(stream);
    if (request.hasBody) {
      stream.once('continue', () => void (this.isOver || this.receiver.sendBody(stream)));
    }
    this.timer = setTimeout(() => void this.#checkNode(session, request), PEER.silenceMs);
  }

  /** A host without power closes no connection. Other requests wait until the session gives up. */
  async #checkNode(session: PeerSession, request: TaskRequest): Promise<void> {
    const isThere = await probe(session);
    if (!isThere && !this.#hasResponse && isRepeatable(request)) this.fail('unsent', SILENT);
  }
}

const SILENT = "the task's node does not respond";
