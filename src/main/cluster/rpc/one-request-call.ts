/**
 * The base class of calls with one request message.
 *
 * They are answered in a gRPC interceptor. gRPC's own handlers would create a stream object,
 * metadata and several promises per call, and keep them until it ends. Thousands of calls arrive
 * per second while tasks start, and each node keeps three open.
 */
import {
  Metadata,
  ServerInterceptingCall,
  type ServerInterceptingCallInterface,
  status as GrpcStatus,
} from '@grpc/grpc-js';
import { isPrompt } from './request-queue.ts';
import { type Bound, failure, type RawCall } from './calls.ts';
import type { LiveCall } from './live-calls.ts';

type Listener = Parameters<ServerInterceptingCallInterface['start']>[0];
type AuthContext = ReturnType<ServerInterceptingCallInterface['getAuthContext']>;

const OK = { code: GrpcStatus.OK, details: 'OK' } as const;

export const isStatus = (code: number): code is GrpcStatus => code in GrpcStatus;

export abstract class OneRequestCall extends ServerInterceptingCall implements Listener, RawCall {
  protected readonly bound: Bound;
  /** The underlying gRPC call, which skips the interceptor checks that are not needed here. */
  protected readonly base: ServerInterceptingCallInterface;
  #metadata: Metadata | undefined;
  #authContext: AuthContext | undefined;
  #request: Buffer | undefined;
  #live: LiveCall | undefined;

  constructor(bound: Bound, base: ServerInterceptingCallInterface) {
    super(base);
    this.bound = bound;
    this.base = base;
  }

  /** Answers, and ends the call with `succeed` or `fail`. */
  protected abstract answer(request: Buffer, live: LiveCall): void;

  /** Registers this object as the listener instead of gRPC's own handler. */
  override start(): void {
    this.base.start(this);
  }

  get metadata(): Metadata {
    return (this.#metadata ??= new Metadata());
  }

  /** Cached, because each check of the caller needs it, and gRPC reads it through several proxies of the socket. */
  override getAuthContext(): AuthContext {
    return (this.#authContext ??= this.base.getAuthContext());
  }

  onReceiveMetadata(metadata: Metadata): void {
    this.#metadata = metadata;
    const { gate, method } = this.bound;
    try {
      gate.screen?.(this, method);
    } catch (error) {
      return this.fail(error);
    }
    // gRPC starts a decompressor for each message of a frame at once. It has removed the header by now.
    if (
      gate.refusesCompression === true &&
      Reflect.get(this.base, 'incomingEncoding') !== 'identity'
    ) {
      return this.#refuse('Received a compressed request without a certificate');
    }
    this.base.startRead();
  }

  onReceiveMessage(message: Buffer): void {
    if (this.#request !== undefined) return this.#refuse('Received a second request message');
    this.#request = message;
    this.base.startRead();
  }

  onReceiveHalfClose(): void {
    const request = this.#request;
    if (request === undefined) return this.#refuse('Received no request message');
    // Not kept, because it may pin a page that many small buffers share.
    this.#request = undefined;
    const { gate, method } = this.bound;
    const live = (this.#live = gate.calls.begin());
    gate.line.add(() => this.#begin(request, live), isPrompt(method));
  }

  #begin(request: Buffer, live: LiveCall): void {
    if (live.over) return; // ended while it was queued
    try {
      this.answer(request, live);
    } catch (error) {
      this.fail(error);
    }
  }

  /** Called at the end of every call, however it ended. */
  onCancel(): void {
    if (this.#live !== undefined) this.bound.gate.calls.end(this.#live);
  }

  protected succeed(): void {
    this.base.sendStatus(OK);
  }

  protected fail(error: unknown): void {
    const { code, details } = failure(error, this.bound);
    this.base.sendStatus({ code: isStatus(code) ? code : GrpcStatus.UNKNOWN, details });
  }

  #refuse(what: string): void {
    const { path, responseStream } = this.bound.method;
    const kind = responseStream ? 'server streaming' : 'unary';
    const details = `${what} for the ${kind} method ${path}`;
    this.base.sendStatus({ code: GrpcStatus.UNIMPLEMENTED, details });
  }
}
