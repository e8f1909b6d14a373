/**
 * Calls from another thread of this process. They skip TLS and HTTP/2 but pass the same gate as the listener's
 * other calls: its queue, its relay to the leader, and its authorisation.
 */
import { Metadata } from '@grpc/grpc-js';
import { Code, RpcError, rpcError } from '../../../shared/rpc/errors.ts';
import { stopping } from '../../../shared/rpc/unavailable.ts';
import {
  type Bound,
  decode,
  decoded,
  encode,
  failure,
  type Gate,
  type RawCall,
  relayed,
} from './calls.ts';
import { CallEnded, type LiveCall } from './live-calls.ts';
import type { Implementation, Sink } from './service.ts';

export type LocalCall = {
  readonly path: string;
  readonly request: Uint8Array;
  /** The further messages of a client stream, which ends after them. */
  readonly moreRequests?: readonly Uint8Array[] | AsyncIterable<Uint8Array> | undefined;
  /** The name of the API token that the call has been authorised for. */
  readonly token?: string | undefined;
  readonly metadata: Iterable<readonly [name: string, value: string]>;
  readonly signal: AbortSignal;
  /** Receives each response. Resolves when there is room for the next one. */
  readonly write: (response: Uint8Array) => Promise<void>;
};

/** The peer address of these calls. */
export const LOCAL_ADDRESS = 'local:0';

const NO_CERTIFICATE = {};

function rawCall(headers: LocalCall['metadata']): RawCall {
  const metadata = new Metadata();
  for (const [name, value] of headers) metadata.add(name, value);
  return { metadata, getPeer: () => LOCAL_ADDRESS, getAuthContext: () => NO_CERTIFICATE };
}

async function* requestsOf({ request, moreRequests = [] }: LocalCall): AsyncGenerator<Buffer> {
  yield Buffer.from(request);
  for await (const bytes of moreRequests) yield Buffer.from(bytes);
}

/** Handlers and relays see the token's name on the caller. */
function forToken(bound: Bound, token: string | undefined): Bound {
  if (token === undefined) return bound;
  const { admit, peer } = bound.gate;
  const gate: Gate = {
    ...bound.gate,
    admit: (call, method) => ({ ...admit(call, method), token }),
    peer: (call) => ({ ...peer(call), token }),
  };
  return { ...bound, gate };
}

async function answer(bound: Bound, call: LocalCall, live: LiveCall): Promise<void> {
  const { method, handler, gate } = bound;
  const raw = rawCall(call.metadata);
  const { signal } = live;
  live.metadata = raw.metadata;
  const write: LocalCall['write'] = (bytes) =>
    live.over ? Promise.reject(new CallEnded()) : call.write(bytes);
  const sink: Sink<unknown> = {
    signal,
    header: (name) => live.header(name),
    write: (message) => write(encode(method, message)),
  };
  const here = async (): Promise<Buffer | undefined> => {
    const caller = gate.admit(raw, method);
    const request = method.requestStream
      ? decoded(method, requestsOf(call))
      : decode(method, Buffer.from(call.request));
    const response = await handler(request, caller, sink);
    return method.responseStream || response === undefined ? undefined : encode(method, response);
  };
  const relay = gate.route(method);
  const response = await (relay === undefined
    ? here()
    : relayed(relay, bound, raw, { requests: requestsOf(call), signal, write, here }));
  if (response !== undefined) await write(response);
}

export class LocalCalls {
  readonly #methods: ReadonlyMap<string, Bound>;
  #isClosed = false;

  constructor(services: readonly Implementation[], gate: Gate) {
    const rows = services.flatMap(({ methods }) => methods);
    this.#methods = new Map(rows.map((row) => [row.method.path, { ...row, gate }]));
  }

  /** Refuses further calls. */
  close(): void {
    this.#isClosed = true;
  }

  /** Resolves after the last response. @throws RpcError */
  async call(call: LocalCall): Promise<void> {
    if (this.#isClosed) throw stopping();
    const bound = this.#methods.get(call.path);
    if (bound === undefined) {
      throw new RpcError(Code.UNIMPLEMENTED, `unknown method ${call.path}`);
    }
    const { calls, line } = bound.gate;
    const live = calls.begin();
    const end = (): void => calls.end(live);
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    // The call ends with its caller or the listener, even if its handler is still waiting.
    const onEnd = (): void => reject(new CallEnded());
    live.signal.addEventListener('abort', onEnd);
    call.signal.addEventListener('abort', end);
    if (call.signal.aborted) end();
    line.add(() => {
      if (!live.over) answer(forToken(bound, call.token), call, live).then(resolve, reject);
    });
    try {
      await promise;
    } catch (error) {
      if (live.over) throw stopping();
      const { code, details } = failure(error, bound);
      throw rpcError(code, details);
    } finally {
      live.signal.removeEventListener('abort', onEnd);
      call.signal.removeEventListener('abort', end);
      end();
    }
  }
}
