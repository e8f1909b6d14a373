/** The nftables tables that let a container send packets only while its volumes' leases last. */
import { hash } from 'node:crypto';
import { runNftScript } from './nft.ts';
import type { VolumeFence } from '../lanes/volumes.ts';

export type FenceTable = {
  /** The path of a network namespace. Undefined for the host's. */
  readonly namespace: string | undefined;
  /** With its family. */
  readonly name: string;
  readonly hook: string;
  /** Each selects packets that need the leases. */
  readonly matches: readonly string[];
};

export const containerTable = (namespace: string): FenceTable => ({
  namespace,
  name: 'inet skein_fence',
  hook: 'output',
  matches: ['oifname != "lo"'],
});

/**
 * Docker creates a container's namespace and starts its program in one call. Until the namespace has its own table,
 * this one holds the packets where they enter a bridge: those from `sources`, on interfaces that did not exist before.
 */
export function startTable(
  name: string,
  sources: readonly string[] = [],
  oldInterfaces: readonly string[] = [],
): FenceTable {
  const isNew = `iifname != { ${oldInterfaces.map((each) => `"${each}"`).join(', ')} }`;
  return {
    namespace: undefined,
    name: `bridge ${name}`,
    hook: 'prerouting',
    matches: sources.map((each) => `${each.includes(':') ? 'ip6' : 'ip'} saddr ${each} ${isNew}`),
  };
}

/**
 * Arguments: the commands, then `DEADLINE:LENGTH:SET` for each lease. The kernel takes only relative timeouts, and Skein may be
 * frozen at any point, so they are computed just before nft runs, and again if nft was slow. A timeout of 0 would never end.
 *
 * A second set keeps the length of a lease that is still running. It permits a renewal of that length without the daemon.
 */
const WRITE = `
  clock() { read -r up _ </proc/uptime || exit; now=$((\${up%.*} * 1000 + 1\${up#*.}0 - 1000)); }
  commands=$1; shift; clock
  while :; do
    began=$now; elements=
    for lease; do
      left=$(((\${lease%%:*} - now) / 1000)); rest=\${lease#*:}; set=\${rest#*:}
      [ $left -ge 1 ] || continue
      elements="$elements; add element $set { ip timeout \${left}s, ip6 timeout \${left}s }"
      elements="$elements; add element \${set}_length { \${rest%%:*} }"
    done
    nft "$commands$elements" || exit
    clock; [ $((now - began)) -gt 2000 ] && [ -n "$elements" ] || exit 0
  done`;

const setOf = (volume: string): string => `lease_${hash('sha256', volume).slice(0, 16)}`;

/** Creates or renews the table in one transaction. Without fences, removes it. */
export async function writeFence(
  { namespace, name: table, hook, matches }: FenceTable,
  fences: readonly VolumeFence[],
): Promise<void> {
  const commands = [`add table ${table}`];
  const leases: string[] = [];
  if (fences.length === 0) commands.push(`delete table ${table}`);
  else
    commands.push(
      `add chain ${table} fence { type filter hook ${hook} priority -300; }`,
      `flush chain ${table} fence`,
    );
  for (const { name, untilUptimeMs, leaseMs } of fences) {
    const set = setOf(name);
    commands.push(
      `add set ${table} ${set} { type ether_type; flags timeout; }`,
      `add set ${table} ${set}_length { type mark; }`,
      ...matches.map((match) => `add rule ${table} fence ${match} meta protocol != @${set} drop`),
    );
    if (untilUptimeMs === undefined) continue;
    commands.push(`flush set ${table} ${set}`, `flush set ${table} ${set}_length`);
    leases.push(`${Math.floor(untilUptimeMs)}:${Math.floor(leaseMs)}:${table} ${set}`);
  }
  await runNftScript(WRITE, [commands.join('; '), ...leases], namespace);
}

/** The length of the volume's lease as the daemon has last set it. Undefined if the daemon has closed the fence. */
export async function leaseMsIn(
  { namespace, name: table }: FenceTable,
  volume: string,
): Promise<number | undefined> {
  const command = `list set ${table} ${setOf(volume)}_length`;
  const listing = await runNftScript('exec nft "$1"', [command], namespace);
  const length = /elements = \{ (0x[\da-f]+)/.exec(listing)?.[1];
  return length === undefined ? undefined : Number(length);
}

/** Renews one lease. The kernel refuses that if the daemon has closed the fence or changed the length since `leaseMsIn`. */
export async function extendFence(
  { namespace, name: table }: FenceTable,
  { name, untilUptimeMs, leaseMs }: VolumeFence & { readonly untilUptimeMs: number },
): Promise<void> {
  const set = `${table} ${setOf(name)}`;
  const length = `element ${set}_length { ${leaseMs} }`;
  const commands = `delete ${length}; add ${length}; flush set ${set}`;
  await runNftScript(WRITE, [commands, `${untilUptimeMs}:${leaseMs}:${set}`], namespace);
}
