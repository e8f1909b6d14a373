/**
 * Calls over a lane, in either direction. A `Caller` is at one end and a `Responder` at the other; the owner of each
 * end passes it the messages `reply` and `call` respectively.
 *
 * A call has one request and one result or error. It can also stream bytes both ways. Each stream has its own flow
 * control, so a slow reader delays only its own call.
 */
import assert from 'node:assert/strict';
import { whyOf } from '../kit/why.ts';
import { Code, RpcError, unless } from '../rpc/errors.ts';
import type { Sender } from './lane.ts';

/** The calls that one end offers, each as a function from its request to its result. */
type Methods = Readonly<Record<string, (request: never) => unknown>>;

export type CallMessage = { readonly t: 'call'; readonly id: number } & (
  | { readonly op: 'start'; readonly method: string; readonly request: unknown }
  /** Without `bytes`, the input has ended. */
  | { readonly op: 'input'; readonly bytes: Uint8Array | undefined }
  | { readonly op: 'read'; readonly cost: number }
  | { readonly op: 'cancel' }
);

export type ReplyMessage = { readonly t: 'reply'; readonly id: number } & (
  | { readonly op: 'output'; readonly bytes: Uint8Array; readonly isLast: boolean }
  /** Asks for one more message of the input. */
  | { readonly op: 'pull' }
  | { readonly op: 'result'; readonly value: unknown }
  | ({ readonly op: 'error' } & Failure)
);

/** With a code the caller gets an `RpcError`, and without one a plain `Error`. */
type Failure = { readonly code: Code | undefined; readonly text: string };

/** Calls and streams wait while the lane is full, if it has `full` and `ready`. */
type CallLane<Message> = Pick<Sender<Message>, 'send'> & Partial<Sender<Message>>;

/** Output crosses the lane in parts of at most this size. */
export const PART_BYTES = 128 << 10;

/** A handler's `write` waits while this much of its output is unread. */
export const WINDOW_BYTES = 512 << 10;

/** What a message counts against the window. The constant also limits the number of empty messages. */
const windowCost = (message: Uint8Array): number => message.length + 256;

export const threadStopped = (name: string): RpcError =>
  new RpcError(Code.UNAVAILABLE, `the ${name} thread has stopped`);

/** The call's result; undefined if it has timed out or failed with `threadStopped`. */
export const ifAnswered = <T>(call: Promise<T>): Promise<T | undefined> =>
  unless(Code.UNAVAILABLE, unless(Code.DEADLINE_EXCEEDED, call));

const cancelled = (): RpcError => new RpcError(Code.CANCELLED, 'the call was cancelled');
const expired = (): RpcError => new RpcError(Code.DEADLINE_EXCEEDED, 'Deadline exceeded');

/** The state of a call, whose changes its reader and its writer wait for. */
class Waitable {
  #changed: PromiseWithResolvers<void> | undefined;

  notify(): void {
    this.#changed?.resolve();
    this.#changed = undefined;
  }

  async until(condition: () => boolean): Promise<void> {
    while (!condition()) await (this.#changed ??= Promise.withResolvers()).promise;
  }
}

type LaneCallOptions = {
  /** Cancels the call, which then fails with CANCELLED. */
  readonly signal?: AbortSignal | undefined;
  /** Cancels the call, which then fails with DEADLINE_EXCEEDED. */
  readonly timeoutMs?: number | undefined;
  /** The handler's input. If it throws, the call is cancelled and fails with that error. */
  readonly input?: AsyncIterable<Uint8Array> | Iterable<Uint8Array> | undefined;
  /** How many messages of `input` are sent before the handler asks for them. Default 0. */
  readonly inputAhead?: number;
  /** The call ends only when its handler has ended, with that outcome even if cancelled, and `input` is closed. */
  readonly awaitsHandler?: boolean;
};

class Outgoing extends Waitable {
  readonly output: Uint8Array[] = [];
  parts: Uint8Array[] = [];
  /** How many messages of the input may be sent. */
  credit = 0;
  outcome: { readonly value: unknown } | { readonly error: unknown } | undefined;
}

export class Caller<M extends Methods> {
  readonly #lane: CallLane<CallMessage>;
  readonly #stopped: () => Error;
  readonly #open = new Map<number, Outgoing>();
  #lastId = 0;

  /** @param stopped makes the error of a call whose other end is gone */
  constructor(lane: CallLane<CallMessage>, stopped: () => Error) {
    this.#lane = lane;
    this.#stopped = stopped;
  }

  /** The number of calls in progress. */
  get size(): number {
    return this.#open.size;
  }

  async call<K extends keyof M & string>(
    method: K,
    request: Parameters<M[K]>[0],
    options?: LaneCallOptions,
  ): Promise<ReturnType<M[K]>> {
    // oxlint-disable-next-line typescript/no-unsafe-never -- only the constraint of M has that type
    const next = await this.stream(method, request, options).next();
    assert(next.done === true, `${method} has output, so it must be called with stream()`);
    return next.value;
  }

  /** Yields the handler's output and returns its result. Starts at the first read; `return` cancels the call. */
  async *stream<K extends keyof M & string>(
    method: K,
    request: Parameters<M[K]>[0],
    options: LaneCallOptions = {},
  ): AsyncGenerator<Uint8Array, ReturnType<M[K]>> {
    const { signal, timeoutMs, input, inputAhead = 0, awaitsHandler = false } = options;
    while (this.#lane.full === true) await this.#lane.ready?.();
    if (signal?.aborted === true) throw cancelled();
    const id = (this.#lastId += 1);
    if (!this.#lane.send({ t: 'call', id, op: 'start', method, request })) throw this.#stopped();
    const call = this.#open.getOrInsert(id, new Outgoing());
    call.credit = inputAhead;
    const cancel = (reason: () => unknown): void => {
      if (call.outcome !== undefined) return;
      this.#lane.send({ t: 'call', id, op: 'cancel' });
      if (awaitsHandler) return;
      call.output.length = 0;
      this.#end(id, { error: reason() });
    };
    const onAbort = (): void => cancel(cancelled);
    const timer = timeoutMs === undefined ? undefined : setTimeout(cancel, timeoutMs, expired);
    signal?.addEventListener('abort', onAbort);
    const sending = input && this.#sendInput(id, call, input);
    sending?.catch((error: unknown) => cancel(() => error));
    try {
      // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- the responder's handlers have the types of M
      return (yield* this.#read(id, call)) as ReturnType<M[K]>;
    } finally {
      clearTimeout(timer);
      signal?.removeEventListener('abort', onAbort);
      onAbort();
      if (awaitsHandler) await sending;
    }
  }

  receive(reply: ReplyMessage): void {
    const call = this.#open.get(reply.id);
    if (call === undefined) return;
    if (reply.op === 'result') return this.#end(reply.id, reply);
    if (reply.op === 'error') {
      const error =
        reply.code === undefined ? new Error(reply.text) : new RpcError(reply.code, reply.text);
      return this.#end(reply.id, { error });
    }
    if (reply.op === 'pull') call.credit += 1;
    else if (!reply.isLast) call.parts.push(reply.bytes);
    else if (call.parts.length === 0) call.output.push(reply.bytes);
    else call.output.push(Buffer.concat([...call.parts.splice(0), reply.bytes]));
    call.notify();
  }

  /** Fails all calls in progress, after the output that they have received. Call it when the thread has ended. */
  failAll(): void {
    for (const id of this.#open.keys()) this.#end(id, { error: this.#stopped() });
  }

  #end(id: number, outcome: Outgoing['outcome']): void {
    const call = this.#open.get(id);
    if (call === undefined) return;
    this.#open.delete(id);
    call.outcome = outcome;
    call.notify();
  }

  async *#read(id: number, call: Outgoing): AsyncGenerator<Uint8Array, unknown> {
    for (let cost = 0; ;) {
      const message = call.output.shift();
      if (message !== undefined) {
        yield message;
        cost += windowCost(message);
        if (cost < WINDOW_BYTES / 2) continue;
        this.#lane.send({ t: 'call', id, op: 'read', cost });
        cost = 0;
      } else if (call.outcome === undefined) {
        await call.until(() => call.output.length > 0 || call.outcome !== undefined);
      } else if ('error' in call.outcome) throw call.outcome.error;
      else return call.outcome.value;
    }
  }

  async #sendInput(
    id: number,
    call: Outgoing,
    input: NonNullable<LaneCallOptions['input']>,
  ): Promise<void> {
    const isOver = (): boolean => call.outcome !== undefined;
    const maySend = (): boolean => call.credit > 0 || isOver();
    if (!maySend()) await call.until(maySend);
    if (isOver()) return;
    for await (const bytes of input) {
      while (this.#lane.full === true) await this.#lane.ready?.();
      if (isOver()) return;
      this.#lane.send({ t: 'call', id, op: 'input', bytes });
      call.credit -= 1;
      await call.until(maySend);
      if (isOver()) return;
    }
    if (!isOver()) this.#lane.send({ t: 'call', id, op: 'input', bytes: undefined });
  }
}

/** A handler's view of its call. */
type IncomingCall = Pick<Incoming, 'signal' | 'input' | 'write'>;

export type Handlers<M extends Methods> = {
  readonly [K in keyof M]: (
    request: Parameters<M[K]>[0],
    call: IncomingCall,
  ) => ReturnType<M[K]> | Promise<ReturnType<M[K]>>;
};

class Incoming extends Waitable {
  readonly #aborted = new AbortController();
  readonly signal: AbortSignal = this.#aborted.signal;
  readonly received: (Uint8Array | undefined)[] = [];
  unread = 0;
  /** The last write. Concurrent writes are chained, to keep their parts in order. */
  written: Promise<void> | undefined;
  readonly #id: number;
  readonly #lane: CallLane<ReplyMessage>;

  constructor(id: number, lane: CallLane<ReplyMessage>) {
    super();
    this.#id = id;
    this.#lane = lane;
  }

  /** Resolves when the message is sent. @throws the signal's reason */
  readonly write = (message: Uint8Array): Promise<void> =>
    (this.written = (this.written ?? Promise.resolve()).then(() => this.#send(message)));

  /** The caller's input. @throws the signal's reason */
  async *input(): AsyncGenerator<Uint8Array, void> {
    for (;;) {
      await this.#reply({ t: 'reply', id: this.#id, op: 'pull' });
      await this.until(() => this.received.length > 0 || this.signal.aborted);
      this.signal.throwIfAborted();
      const bytes = this.received.shift();
      if (bytes === undefined) return;
      yield bytes;
    }
  }

  abort(reason: Error): void {
    this.#aborted.abort(reason);
    this.notify();
  }

  async #send(message: Uint8Array): Promise<void> {
    await this.until(() => this.unread < WINDOW_BYTES || this.signal.aborted);
    this.unread += windowCost(message);
    for (let at = 0, isLast = false; !isLast; at += PART_BYTES) {
      isLast = at + PART_BYTES >= message.length;
      const bytes = message.subarray(at, at + PART_BYTES);
      await this.#reply({ t: 'reply', id: this.#id, op: 'output', bytes, isLast });
    }
  }

  async #reply(message: ReplyMessage): Promise<void> {
    while (this.#lane.full === true) await this.#lane.ready?.();
    this.signal.throwIfAborted();
    this.#lane.send(message);
  }
}

type ResponderOptions = {
  /** What the caller learns of a handler's error. Without it, an error is a bug and is not caught. */
  readonly failureOf?: (error: unknown) => Failure;
  /** Makes the reason of a cancelled call's signal. */
  readonly cancelled?: () => Error;
};

/** For `failureOf`. */
export const messageOnly = (error: unknown): Failure => ({
  code: undefined,
  text: (error instanceof Error && error.message) || String(error),
});

/** For `failureOf`, where callers pass the error on as a gRPC status. */
export const abortedWith = (error: unknown): Failure => ({
  code: Code.ABORTED,
  text: whyOf(error),
});

/** IDs start again in a restarted thread, so the main thread needs a new responder for each lane. */
export class Responder<M extends Methods> {
  readonly #lane: CallLane<ReplyMessage>;
  readonly #handlers: Handlers<M>;
  readonly #failureOf: ResponderOptions['failureOf'];
  readonly #cancelled: () => Error;
  readonly #open = new Map<number, Incoming>();
  readonly #running = new Set<Promise<void>>();

  constructor(lane: CallLane<ReplyMessage>, handlers: Handlers<M>, options: ResponderOptions = {}) {
    this.#lane = lane;
    this.#handlers = handlers;
    this.#failureOf = options.failureOf;
    this.#cancelled = options.cancelled ?? cancelled;
  }

  /** A handler starts before this returns, so calls keep their order among the lane's other messages. */
  receive(message: CallMessage): void {
    if (message.op === 'start') {
      const running = this.#run(message).finally(() => this.#running.delete(running));
      return void this.#running.add(running);
    }
    const call = this.#open.get(message.id);
    if (call === undefined) return;
    if (message.op === 'cancel') call.abort(this.#cancelled());
    else if (message.op === 'read') call.unread -= message.cost;
    else call.received.push(message.bytes);
    call.notify();
  }

  /** Aborts all calls. Resolves when their handlers have ended. */
  async abortAll(reason = this.#cancelled()): Promise<void> {
    for (const call of this.#open.values()) call.abort(reason);
    await Promise.all(this.#running);
  }

  async #run({ id, method, request }: Extract<CallMessage, { op: 'start' }>): Promise<void> {
    const call = this.#open.getOrInsert(id, new Incoming(id, this.#lane));
    try {
      const handler = this.#handlers[method] ?? assert.fail(`unknown call ${method}`);
      const value: unknown = await Reflect.apply(handler, undefined, [request, call]);
      await call.written;
      this.#lane.send({ t: 'reply', id, op: 'result', value });
    } catch (error) {
      if (this.#failureOf === undefined) throw error;
      const { code, text } = this.#failureOf(call.signal.aborted ? call.signal.reason : error);
      await Promise.allSettled([call.written]);
      this.#lane.send({ t: 'reply', id, op: 'error', code, text });
    } finally {
      this.#open.delete(id);
    }
  }
}
