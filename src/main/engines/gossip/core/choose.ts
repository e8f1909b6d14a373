/** Which engines gossip with each other, and who may be passed on to whom. Pure. */
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import { NodeStatusState } from '../../../../shared/wire/gen/types.ts';
import { engineAddress } from '../../../../shared/model/engines.ts';

/** An engine of the cluster, with the address at which its gossip is reached. */
export type Engine = { readonly addr: string; readonly isReady: boolean };

export function engineOf(node: Node): Engine | undefined {
  const addr = engineAddress(node);
  return addr === undefined
    ? undefined
    : { addr, isReady: node.status.state === NodeStatusState.READY };
}

/**
 * Whether this machine has to be a seed: an engine of its own is one by itself and needs the port, also
 * when it is down, since it may come back at any time.
 */
export function isSeedWanted(engines: readonly Engine[], ownAddrs: ReadonlySet<string>): boolean {
  return engines.length > 0 && !engines.some(({ addr }) => ownAddrs.has(addr));
}

/**
 * The engines that a caller may be passed on to, each at another place every time: so islands that have
 * found each other by halves meet. Empty for a caller that is no engine of the cluster.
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
