/** A unary call of the manager's own API, for what only the leader knows. */
import { Code, RpcError, unless } from '../../../shared/rpc/errors.ts';
import type { Codec, Init } from '../../../shared/wire/runtime.ts';
import type { ProblemsContext } from './context.ts';

/** How long a list waits for the leader, or for nodes. */
export const ASK_TIMEOUT_MS = 3000;

export async function ask<Request, Response>(
  { call }: Pick<ProblemsContext, 'call'>,
  method: { path: string; request: Codec<Request>; response: Codec<Response> },
  init: Init<Request>,
  timeoutMs = ASK_TIMEOUT_MS,
): Promise<Response> {
  const signal = AbortSignal.timeout(timeoutMs);
  let response: Response | undefined;
  try {
    await call({
      path: method.path,
      request: method.request.encode(method.request.create(init)),
      metadata: [],
      signal,
      write: async (bytes) => void (response = method.response.decode(bytes)),
    });
  } catch (error) {
    if (!signal.aborted) throw error;
  }
  if (response !== undefined) return response;
  throw new RpcError(Code.DEADLINE_EXCEEDED, 'the leader did not respond in time');
}

/** Undefined if a Docker Engine leads, which has no such reports. */
export const askForReports = <Request, Response>(
  ...call: Parameters<typeof ask<Request, Response>>
): Promise<Response | undefined> => unless(Code.UNIMPLEMENTED, ask(...call));
