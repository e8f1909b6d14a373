/** The client with which the leader finishes a deploy: calls of the manager's own API. */
import { clusterOverCalls } from '../../../shared/client/over-calls.ts';
import { isPattern } from '../../../shared/model/previews.ts';
import { SESSION_NAME_PREFIX } from '../../../shared/model/tokens.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import { SERVICES } from '../../../shared/wire/gen/services.ts';
import type { LoadClient } from '../../workloads/releases/judge.ts';
import { takeOver } from '../../workloads/releases/take-over.ts';
import { authorHeaders, tokenOfAuthor } from '../../cluster/rpc/author.ts';
import { realClock } from '../../cluster/rpc/cluster.ts';
import type { LocalCall } from '../../cluster/rpc/local-calls.ts';
import { TokenGate, type TokenGateOptions } from '../tokens/gate.ts';

/** A rollback for a token restores only what that token could restore by itself. */
const WITH_TOKEN: ReadonlySet<string> = new Set([
  SERVICES.Tokens.GetSpecApproval.path,
  SERVICES.Operator.RollbackService.path,
]);

export function releaseClient(
  options: TokenGateOptions,
  signal: AbortSignal,
  clock = realClock,
): Awaited<ReturnType<LoadClient>> {
  const gate = new TokenGate(options);
  const send = async (name: string | undefined, call: LocalCall): Promise<void> => {
    // A console session has an admin's rights.
    const isLimited = name?.startsWith(SESSION_NAME_PREFIX) === false && WITH_TOKEN.has(call.path);
    const token = isLimited ? await gate.named(name, '', signal) : undefined;
    // A preview has no setting that only an admin could restore.
    return token === undefined || isPattern(token.stack)
      ? options.next(call)
      : gate.call(token, call);
  };
  const connect = (author: string, beforeCall: () => void) =>
    clusterOverCalls(
      {
        async *call(path, request, given) {
          beforeCall();
          // Responses are collected, so the client has to poll.
          if (path === SERVICES.Watch.Watch.path) throw new RpcError(Code.UNIMPLEMENTED, path);
          const headers = Object.entries({ ...authorHeaders(author), ...given.metadata });
          const responses: Uint8Array[] = [];
          await send(tokenOfAuthor(author), {
            path,
            request,
            metadata: headers.flatMap(([name, values]) =>
              [values].flat().map((value) => [name, value] as const),
            ),
            signal: AbortSignal.any([
              signal,
              ...(given.signal ? [given.signal] : []),
              ...(given.timeoutMs ? [AbortSignal.timeout(given.timeoutMs)] : []),
            ]),
            write: async (bytes) => void responses.push(bytes),
          });
          yield* responses;
        },
      },
      clock,
    );
  return { takeOver, connect };
}
