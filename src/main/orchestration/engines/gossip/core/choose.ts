/** Decides when a gossip seed is needed, and which engines it connects a caller to. Pure. */
import type { Node } from '../../../../../shared/wire/gen/objects.ts';
import { NodeStatusState } from '../../../../../shared/wire/gen/types.ts';
import { engineAddress } from '../../../../../shared/model/nodes/engines.ts';

/** A Docker Engine node and its gossip address. */
export type Engine = { readonly addr: string; readonly isReady: boolean };

export function engineOf(node: Node): Engine | undefined {
  const addr = engineAddress(node);
  return addr === undefined
    ? undefined
    : { addr, isReady: node.status.state === NodeStatusState.READY };
}

/**
 * Whether this host must run a seed. An engine on this host is a seed itself and needs the port, even while it is
 * down, because it may restart at any time.
 */
export function isSeedWanted(engines: readonly Engine[], ownAddrs: ReadonlySet<string>): boolean {
  return engines.length > 0 && !engines.some(({ addr }) => ownAddrs.has(addr));
}

/**
 * The engines that a caller may be forwarded to, shuffled so that partitions of the gossip cluster eventually
 * merge. Empty if the caller is not an engine of the cluster.
 */
export function targetsFor(
  callerAddr: string,
  engines: readonly Engine[],
  randBelow: (limit: number) => number,
): string[] {
  if (!engines.some(({ addr }) => addr === callerAddr)) return [];
  const others = engines.filter(({ addr, isReady }) => isReady && addr !== callerAddr);
  const targets = [...new Set(others.map(({ addr }) => addr))];
  for (let last = targets.length - 1; last > 0; last -= 1) {
    const at = randBelow(last + 1);
    [targets[last], targets[at]] = [targets[at] ?? '', targets[last] ?? ''];
  }
  return targets;
}
