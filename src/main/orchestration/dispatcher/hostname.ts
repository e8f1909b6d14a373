/** Keeps invalid host names out of the store, without locking out a node that is already a member. */
import { hostnameProblem } from '../../../shared/model/nodes/hostname.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import type { NodeDescription } from '../../../shared/wire/gen/types.ts';
import type { Log } from '../../log.ts';

/**
 * The description to store for a node.
 *
 * @param stored undefined for a node that has never registered
 * @throws RpcError InvalidArgument if such a node has an invalid host name
 */
export function withValidHostname(
  given: NodeDescription | undefined,
  stored: NodeDescription | undefined,
  log: Log,
): NodeDescription | undefined {
  if (given === undefined || given.hostname === stored?.hostname) return given;
  const problem = hostnameProblem(given.hostname);
  if (problem === undefined) return given;
  if (stored === undefined) throw new RpcError(Code.INVALID_ARGUMENT, problem);
  log.warn({ hostname: stored.hostname }, `a node keeps its previous host name: ${problem}`);
  return { ...given, hostname: stored.hostname };
}
