/** The nftables tables that let a container send packets only while its volumes' leases last. */
import { hash } from 'node:crypto';
import { runNftScript } from '../../../../../shared/host/nft.ts';
import type { VolumeFence } from '../../../../../shared/lanes/volumes.ts';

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
 * Arguments: the commands, then `DEADLINE:SET` for each lease. The kernel takes only relative timeouts, and Skein may be
 * frozen at any point, so they are computed just before nft runs, and again if nft was slow. A timeout of 0 would never end.
 */
const WRITE = `
  clock() { read -r up _ </proc/uptime || exit; now=$((\${up%.*} * 1000 + 1\${up#*.}0 - 1000)); }
  commands=$1; shift; clock
  while :; do
    began=$now; elements=
    for lease; do
      left=$(((\${lease%%:*} - now) / 1000))
      [ $left -lt 1 ] || elements="$elements; add element \${lease#*:} { ip timeout \${left}s, ip6 timeout \${left}s }"
    done
    nft "$commands$elements" || exit
    clock; [ $((now - began)) -gt 2000 ] && [ -n "$elements" ] || exit 0
  done`;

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
  for (const { name, untilUptimeMs } of fences) {
    const set = `lease_${hash('sha256', name).slice(0, 16)}`;
    commands.push(
      `add set ${table} ${set} { type ether_type; flags timeout; }`,
      ...matches.map((match) => `add rule ${table} fence ${match} meta protocol != @${set} drop`),
    );
    if (untilUptimeMs === undefined) continue;
    commands.push(`flush set ${table} ${set}`);
    leases.push(`${Math.floor(untilUptimeMs)}:${table} ${set}`);
  }
  await runNftScript(WRITE, [commands.join('; '), ...leases], namespace);
}
