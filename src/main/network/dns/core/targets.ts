/** Which addresses the records of a managed host should have (DNS2, DNS4, DNS5). */
import { backoffMs } from '../../../../shared/kit/backoff.ts';
import { DNS_LIMITS } from '../../../../shared/model/routes/dns.ts';
import { NODE_MESSAGE } from '../../../../shared/model/nodes/node-status.ts';
import { publicAddresses } from '../../../../shared/model/networks/public-addresses.ts';
import type { DnsNodeFailures } from '../../../../shared/wire/gen/dns.ts';
import type { EntryNode } from '../../../../shared/wire/gen/edge.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import { NodeSpecAvailability } from '../../../../shared/wire/gen/specs.ts';
import { NodeStatusState } from '../../../../shared/wire/gen/types.ts';

/** How long a node must be healthy after a failure. It doubles with each further one. */
const PROBATION = { firstMs: 60_000, maxMs: 30 * 60_000 };
const FORGET_MS = 3_600_000;

/** `unknown`: as after an election or during a restart. `excluded`: on purpose, which is no failure. */
export type Health = 'healthy' | 'unknown' | 'failed' | 'excluded';

export function healthOf({ spec, status }: Node, report: EntryNode | undefined): Health {
  if (spec.availability === NodeSpecAvailability.DRAIN) return 'excluded';
  // When most nodes fall silent together, their clients may well still reach them.
  if (status.state === NodeStatusState.DOWN)
    return status.message === NODE_MESSAGE.heldWithMost ? 'unknown' : 'failed';
  if (status.state !== NodeStatusState.READY || report === undefined) return 'unknown';
  const { listeners, guards } = report;
  // A proxy that is starting reports its guards; a node without a proxy does not.
  if (listeners.length === 0) return guards === undefined ? 'excluded' : 'unknown';
  return listeners.every(({ error }) => error === '') ? 'healthy' : 'failed';
}

export const typeOf = (address: string): 'A' | 'AAAA' => (address.includes(':') ? 'AAAA' : 'A');

/** Without IPv6 addresses if the proxy listens only on IPv4. */
export function servedAddresses(node: Node, report: EntryNode | undefined): string[] {
  const { ipv4, ipv6 } = publicAddresses(node);
  const hosts = report?.listeners.map(({ host }) => host) ?? [];
  const isIpv4Only = hosts.length > 0 && hosts.every((host) => typeOf(host) === 'A');
  return [...ipv4, ...(isIpv4Only ? [] : ipv6)];
}

/** Returns `old` if nothing has changed, and undefined if there is nothing to remember. */
export function nextFailures(
  nodeId: string,
  old: DnsNodeFailures | undefined,
  health: Health,
  nowMs: number,
): DnsNodeFailures | undefined {
  if (health === 'failed')
    return old?.healthySinceMs === 0
      ? old
      : { nodeId, count: (old?.count ?? 0) + 1, healthySinceMs: 0 };
  if (old === undefined || health !== 'healthy') return old;
  if (old.healthySinceMs === 0) return { ...old, healthySinceMs: nowMs };
  return nowMs - old.healthySinceMs >= FORGET_MS ? undefined : old;
}

export type Candidate = {
  readonly health: Health;
  readonly addresses: readonly string[];
  readonly failures: DnsNodeFailures | undefined;
};

/** Addresses, sorted. Those of recovering and unknown nodes are neither added nor removed. */
export type Targets = Readonly<Record<'stable' | 'recovering' | 'unknown', readonly string[]>>;

export function targetsOf(candidates: readonly Candidate[], nowMs: number): Targets {
  const groups = Map.groupBy(candidates, ({ health, failures }) => {
    if (health !== 'healthy') return health;
    const isStable =
      failures === undefined ||
      nowMs - failures.healthySinceMs >= backoffMs(PROBATION, failures.count - 1);
    return isStable ? 'stable' : 'recovering';
  });
  const of = (group: keyof Targets): string[] =>
    (groups.get(group) ?? []).flatMap(({ addresses }) => addresses).toSorted();
  return { stable: of('stable'), recovering: of('recovering'), unknown: of('unknown') };
}

/** Sorted. Empty if no node can serve the host; its records then stay as they are. */
export function wantedAddresses(
  { stable, recovering, unknown }: Targets,
  current: readonly string[],
): string[] {
  const kept = [...stable, ...recovering, ...unknown].filter((each) => current.includes(each));
  const wanted = new Set(kept.length + stable.length > 0 ? [...kept, ...stable] : recovering);
  return [...Map.groupBy(wanted, typeOf).values()]
    .flatMap((family) => family.slice(0, DNS_LIMITS.addresses))
    .toSorted();
}
