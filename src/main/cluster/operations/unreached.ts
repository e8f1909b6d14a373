/** Explains to the operator why a manager did not respond. */
import { causeCodeOf } from '../../../shared/kit/why.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';

/** By the status of the call, or the code of the connection's error. */
const WORDS = new Map<unknown, string>([
  [Code.DEADLINE_EXCEEDED, 'did not respond in time'],
  [Code.FAILED_PRECONDITION, 'is running, but has not joined the raft group yet'],
  [Code.UNIMPLEMENTED, 'is not a manager'],
  ['ETIMEDOUT', 'did not respond in time'],
  ['ECONNREFUSED', 'refused the connection'],
  ['EHOSTUNREACH', 'is unreachable: no route to host'],
  ['ENETUNREACH', 'is unreachable: no route to host'],
  ['ENOTFOUND', 'is unreachable: cannot resolve its name'],
  ['EAI_AGAIN', 'is unreachable: cannot resolve its name'],
  ['ECONNRESET', 'closed the connection'],
  ['EPIPE', 'closed the connection'],
  ['CERT_UNTRUSTED', 'belongs to another cluster'],
  ['CERT_NOT_CURRENT', 'presented an expired certificate, or a clock is wrong'],
]);

/** One clause, as `10.0.0.3:2377 refused the connection`. */
export function unreached(address: string, error: unknown): string {
  const text = error instanceof Error ? error.message : String(error);
  const known = error instanceof RpcError ? WORDS.get(error.code) : undefined;
  const words = known ?? WORDS.get(causeCodeOf(error));
  return words === undefined ? `${address} does not respond: ${text}` : `${address} ${words}`;
}
