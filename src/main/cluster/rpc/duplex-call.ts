/** Calls with a stream in each direction. They are never relayed to the leader. */
import {
  Metadata,
  ServerInterceptingCall,
  type ServerInterceptingCallInterface,
  status as GrpcStatus,
} from '@grpc/grpc-js';
import { type Bound, decode, failure, type RawCall } from './calls.ts';
import { CallEnded, type LiveCall } from './live-calls.ts';
import { isStatus } from './one-request-call.ts';
import { CallSink } from './server-stream-call.ts';

type Listener = Parameters<ServerInterceptingCallInterface['start']>[0];

export class DuplexCall extends ServerInterceptingCall implements Listener, RawCall {
  metadata = new Metadata();
  readonly #bound: Bound;
  readonly #base: ServerInterceptingCallInterface;
  #live: LiveCall | undefined;
  /** The pending read. It resolves with undefined at the end of the requests, and of the call. */
  #read: ((message: Buffer | undefined) => void) | undefined;
  #isHalfClosed = false;

  constructor(bound: Bound, base: ServerInterceptingCallInterface) {
    super(base);
    this.#bound = bound;
    this.#base = base;
  }

  override start(): void {
    this.#base.start(this);
  }

  onReceiveMetadata(metadata: Metadata): void {
    const live = (this.#live = this.#bound.gate.calls.begin());
    live.metadata = this.metadata = metadata;
    live.stream = this;
    live.signal.addEventListener('abort', () => this.#read?.(undefined), { once: true });
    void this.#answer(live);
  }

  onReceiveMessage(message: Buffer): void {
    this.#read?.(message);
  }

  onReceiveHalfClose(): void {
    this.#isHalfClosed = true;
    this.#read?.(undefined);
  }

  /** Called at the end of every call, however it ended. */
  onCancel(): void {
    if (this.#live !== undefined) this.#bound.gate.calls.end(this.#live);
  }

  isStillAuthorised(): boolean {
    try {
      this.#bound.gate.admit(this, this.#bound.method);
      return true;
    } catch (error) {
      this.#fail(error);
      return false;
    }
  }

  #fail(error: unknown): void {
    const { code, details } = failure(error, this.#bound);
    this.#base.sendStatus({ code: isStatus(code) ? code : GrpcStatus.UNKNOWN, details });
  }

  async #answer(live: LiveCall): Promise<void> {
    const { method, handler, gate } = this.#bound;
    const sink = new CallSink(method, live, (bytes, sent) => this.#base.sendMessage(bytes, sent));
    try {
      await handler(this.#requests(live), gate.admit(this, method), sink);
      if (!live.over) this.#base.sendStatus({ code: GrpcStatus.OK, details: 'OK' });
    } catch (error) {
      if (!live.over) this.#fail(error);
    }
  }

  /** Reads one message at a time, so HTTP/2's flow control holds back a client that is faster. */
  async *#requests(live: LiveCall): AsyncGenerator<unknown, void> {
    while (!this.#isHalfClosed && !live.over) {
      const message = await new Promise<Buffer | undefined>((resolve) => {
        this.#read = resolve;
        this.#base.startRead();
      });
      if (message !== undefined) yield decode(this.#bound.method, message);
    }
    if (live.over) throw new CallEnded();
  }
}
