/** The tasks of another node, which forwards requests to them (src/shared/host/peers/http/peer-protocol.ts). */
import type { ClientHttp2Stream } from 'node:http2';
import {
  type Attempt,
  type Backend,
  isRepeatable,
  type Receiver,
  type TaskRequest,
} from '../../shared/host/peers/http/attempt.ts';
import type { Load } from '../../shared/host/peers/http/load.ts';
import {
  encodeField,
  PEER_HEADER,
  readFailure,
  readFields,
  readResponse,
} from '../../shared/host/peers/http/peer-protocol.ts';
import {
  type ResponseHeaders,
  StreamAttempt,
} from '../../shared/host/peers/http/stream-attempt.ts';
import { CALLER_HEADER, PEER, REQUEST_PATH } from '../../shared/host/peers/peer-limits.ts';
import type { PeerSession } from '../../shared/host/peers/peer-session.ts';
import type { Peer, Peers } from '../../shared/host/peers/peers.ts';

type Way = {
  readonly peer: Peer;
  readonly peers: Peers;
  /** Whether a backend other than this one is likely to take the request. */
  readonly hasOther: (request: TaskRequest, key: string) => boolean;
  /** Whether the leader still lists this backend. */
  readonly isListed: (request: TaskRequest, key: string) => boolean;
};

export class PeerBackend implements Backend {
  readonly key: string;
  readonly load: Load;
  readonly way: Way;

  /** A node that has failed for one service may still serve the others. */
  constructor(serviceId: string, way: Way, load: Load) {
    this.key = `${way.peer.nodeId} ${serviceId}`;
    this.load = load;
    this.way = way;
  }

  send(request: TaskRequest, receiver: Receiver): Attempt {
    const attempt = new PeerAttempt(this, request, receiver);
    this.load.begin();
    attempt.onOver = this.load.end;
    return attempt;
  }
}

class PeerAttempt extends StreamAttempt {
  readonly #backend: PeerBackend;
  readonly #request: TaskRequest;
  #hasResponse = false;

  constructor(backend: PeerBackend, request: TaskRequest, receiver: Receiver) {
    super(receiver);
    this.#backend = backend;
    this.#request = request;
    const session = backend.way.peers.session(backend.way.peer);
    if (session === undefined) this.fail('unsent', 'this node has no certificate yet');
    else void this.#send(session);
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
      this.upgraded(response[1], stream);
    } else {
      const { load } = this.#backend;
      load.setOthers(Number(headers[PEER_HEADER.load] ?? 0) - load.requests, performance.now());
      this.relay(stream, (trailers) => readFields(trailers[PEER_HEADER.trailers]));
      this.head(...response);
    }
  }

  async #send(session: PeerSession): Promise<void> {
    const request = this.#request;
    // A quiet connection is tested first, because a request that was sent may not be repeatable elsewhere.
    while (!session.isResponding && session.isOpen && !this.isOver) {
      if (await this.#shouldLeave(session)) return this.fail('unsent', SILENT);
    }
    const problem = await session.connected;
    if (problem !== '') return this.fail('unsent', `cannot connect to the task's node: ${problem}`);
    if (this.isOver) return;
    if (!session.isOpen) return this.fail('unsent', "the task's node has closed the connection");
    const field = encodeField(request);
    if (field === undefined) return this.fail('invalid', "the request's headers are too large");
    const isComplete = !request.hasBody && request.upgrade === undefined;
    const stream = session.request(
      REQUEST_PATH,
      { [PEER_HEADER.request]: field, [CALLER_HEADER]: this.receiver.account?.caller },
      isComplete,
    );
    this.watch(stream);
    const { key, way } = this.#backend;
    session.keep(
      stream,
      () => way.peers.keepsStreams && way.isListed(request, key) && !way.hasOther(request, key),
    );
    stream.on('headers', (headers: ResponseHeaders) => {
      const hints = readFields(headers[PEER_HEADER.hints]);
      if (hints !== undefined) this.interim(103, hints);
    });
    if (request.hasBody) {
      stream.once('continue', () => void (this.isOver || this.receiver.sendBody(stream)));
    }
    if (!isRepeatable(request)) return;
    this.timer = setTimeout(() => void this.#checkNode(session), PEER.silenceMs);
  }

  /** A host without power closes no connection. Requests that cannot be repeated wait until the session gives up. */
  async #checkNode(session: PeerSession): Promise<void> {
    const shouldLeave = !session.isResponding && (await this.#shouldLeave(session));
    if (this.#hasResponse || this.isOver) return;
    if (shouldLeave) this.fail('unsent', SILENT);
    else this.timer?.refresh();
  }

  /** A silent node may only be overloaded, so the request stays unless it has somewhere else to go (PEER4). */
  async #shouldLeave(session: PeerSession): Promise<boolean> {
    const { key, way } = this.#backend;
    if (!session.isOpen || (await way.peers.responds(way.peer, session))) return false;
    return way.hasOther(this.#request, key);
  }
}

const SILENT = "the task's node does not respond";
