/** The types of RPC services and their clients, independent of the transport. */
import type { Access } from '../model/tokens.ts';
import type { SERVICES } from '../wire/gen/services.ts';
import type { Codec, Init } from '../wire/runtime.ts';

export type Services = typeof SERVICES;
export type ServiceName = keyof Services;

/** One row of the generated table. */
export type Method = {
  readonly path: string;
  readonly request: Codec<unknown>;
  readonly response: Codec<unknown>;
  readonly requestStream: boolean;
  readonly responseStream: boolean;
  readonly roles: readonly string[];
  /** What an API token needs. Absent: no token may call it. */
  readonly access?: Access;
};

export type RequestOf<M> = M extends { readonly request: Codec<infer T> } ? T : never;
export type ResponseOf<M> = M extends { readonly response: Codec<infer T> } ? T : never;

/** A message that was encoded before: it is written unchanged. */
export class Encoded {
  readonly bytes: Uint8Array;

  constructor(bytes: Uint8Array) {
    this.bytes = bytes;
  }
}

export type CallOptions = {
  readonly signal?: AbortSignal;
  /** Time from now after which the call fails with DeadlineExceeded, in milliseconds. */
  readonly timeoutMs?: number;
  readonly metadata?: Readonly<Record<string, string | readonly string[]>>;
};

/** A client stream under way. */
export type Upload<Request, Response> = {
  /**
   * Resolves when there is room for the next message.
   *
   * @throws RpcError once the call is over: its status, or Cancelled when the server ended it well.
   */
  write(message: Init<Request> | Encoded): Promise<void>;
  /** Ends the stream; resolves with the answer, or `undefined` when the server sent none. */
  finish(): Promise<Response | undefined>;
  cancel(): void;
};

/** A call with a stream in each direction. */
export type Duplex<Request, Response> = Pick<Upload<Request, Response>, 'write' | 'cancel'> & {
  /** Ends the requests. Responses may still arrive. */
  end(): void;
  /** Throws the call's status, if it fails. Leaving the loop early cancels the call. */
  readonly responses: AsyncIterable<Response>;
  /** For a relay, which reads this in place of `responses`. */
  readonly encodedResponses: AsyncIterable<Uint8Array>;
};

/** A method as its caller sees it. A server stream begins when it is first read. */
type Callable<M> = M extends { readonly requestStream: true; readonly responseStream: true }
  ? (options?: CallOptions) => Duplex<RequestOf<M>, ResponseOf<M>>
  : M extends { readonly requestStream: true }
    ? (options?: CallOptions) => Upload<RequestOf<M>, ResponseOf<M>>
    : M extends { readonly responseStream: true }
      ? (
          request: Init<RequestOf<M>> | Encoded,
          options?: CallOptions,
        ) => AsyncIterable<ResponseOf<M>>
      : (request: Init<RequestOf<M>> | Encoded, options?: CallOptions) => Promise<ResponseOf<M>>;

export type ServiceClient<S extends ServiceName> = {
  readonly [K in keyof Services[S]]: Callable<Services[S][K]>;
};
