/**
 * Implements services of the generated table independently of gRPC. A handler takes decoded
 * messages and the caller, and returns or streams messages.
 */
import { SERVICES } from '../../../shared/wire/gen/services.ts';
import type {
  Encoded,
  Method,
  RequestOf,
  ResponseOf,
  ServiceName,
  Services,
} from '../../../shared/rpc/service.ts';
import type { Caller, Header, Peer } from './authorise.ts';
import type { CallContext } from './live-calls.ts';

/** The output of a server stream. */
export type Sink<T> = {
  /** Values of a request header. */
  header?(name: string): readonly string[];
  /** Aborted when the caller is gone, its deadline has passed, or the listener was stopped. */
  readonly signal: AbortSignal;
  /**
   * Sends one message. Resolves when there is room for the next one; a producer waits for it.
   * The bytes of an `Encoded` are not copied, so they must not change afterwards.
   *
   * @throws CallEnded once the call is over, which ends a handler that does not catch it.
   */
  write(message: T | Encoded): Promise<void>;
};

export type Received<T> = { readonly message: T; readonly bytes: Uint8Array };

/** The input of a client stream, which can be read once. */
export type Requests<T> = AsyncIterable<T> & {
  /** For a relay, which checks each message and passes on its bytes. */
  withBytes(): AsyncIterableIterator<Received<T>>;
};

export const requestsFrom = <T>(withBytes: Requests<T>['withBytes']): Requests<T> => ({
  withBytes,
  async *[Symbol.asyncIterator]() {
    for await (const { message } of withBytes()) yield message;
  },
});

type MaybePromise<T> = T | Promise<T>;

/** Returning `undefined` from a client stream succeeds without a response message. */
type Handler<M> = M extends { readonly requestStream: true; readonly responseStream: true }
  ? (
      requests: Requests<RequestOf<M>>,
      caller: Caller,
      sink: Sink<ResponseOf<M>>,
    ) => MaybePromise<void>
  : M extends { readonly requestStream: true }
    ? (
        requests: AsyncIterable<RequestOf<M>>,
        caller: Caller,
        call: CallContext,
      ) => MaybePromise<ResponseOf<M> | Encoded | undefined>
    : M extends { readonly responseStream: true }
      ? (request: RequestOf<M>, caller: Caller, sink: Sink<ResponseOf<M>>) => MaybePromise<void>
      : (
          request: RequestOf<M>,
          caller: Caller,
          call: CallContext,
        ) => MaybePromise<ResponseOf<M> | Encoded>;

export type Handlers<S extends ServiceName> = {
  readonly [K in keyof Services[S]]: Handler<Services[S][K]>;
};

export type AnyHandler = (request: unknown, caller: Caller, third: unknown) => unknown;

/** Only tests for a function: `implement` has checked the handlers' types at compile time. */
const isHandler = (value: unknown): value is AnyHandler => typeof value === 'function';

/** A service with its handlers, ready for any listener. */
export type Implementation = {
  readonly service: ServiceName;
  readonly methods: readonly { readonly method: Method; readonly handler: AnyHandler }[];
};

/** Pairs each handler with its method in the generated service table. A method without a handler answers Unimplemented. */
export function implement<S extends ServiceName>(
  service: S,
  handlers: Partial<Handlers<S>>,
): Implementation {
  const rows: Readonly<Record<string, Method>> = SERVICES[service];
  const methods = Object.entries(rows).flatMap(([name, method]) => {
    const handler: unknown = Reflect.get(handlers, name);
    return isHandler(handler) ? [{ method, handler: handler.bind(handlers) }] : [];
  });
  return { service, methods };
}

/** A relayed call's context, besides its messages. */
export type RelayContext = {
  readonly header: Header;
  /** The remote end of the connection. */
  readonly peer: Peer;
  /** Aborted when the caller is gone, its deadline has passed, or the listener was stopped. */
  readonly signal: AbortSignal;
  /**
   * Sends one message of a server stream. Resolves when there is room for the next one.
   *
   * @throws CallEnded once the call is over.
   */
  readonly write: (message: Uint8Array) => Promise<void>;
  /** Authorises and answers the call locally. Invalid once a client stream has been read. */
  readonly here: () => Promise<Uint8Array | undefined>;
};

/**
 * Forwards a call, or answers it locally after a wait. It gets raw messages; a forwarded call is
 * authorised by its receiver.
 */
export type Relay = {
  /** The answer's bytes, or `undefined` for none; server streams write to the context instead. */
  readonly relay: (
    method: Method,
    requests: AsyncIterable<Uint8Array>,
    context: RelayContext,
  ) => Promise<Uint8Array | undefined>;
};
