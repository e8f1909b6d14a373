/** Checks for the programs that overlay networks and volumes need. A node runs without them, but loses features. */
import { runSync } from '../../../shared/host/run.ts';
import { notInstalled, reportedProblem } from '../../../shared/model/nodes/programs.ts';
import { printable } from '../../../shared/restic/output.ts';
import type { ProgramStatus } from '../../../shared/wire/gen/volume_jobs.ts';
import type { NodeVolumeAbilities } from '../../../shared/wire/gen/volumes.ts';
import { good, hasModule, type Seen, weak } from './checks.ts';

export type Host = {
  readonly isRoot: boolean;
  readonly hasProgram: (name: string) => boolean;
  readonly hasModule: (name: string) => boolean;
};

export const thisHost = (): Host => ({
  isRoot: process.getuid?.() === 0,
  hasProgram: (name) =>
    typeof runSync('sh', ['-c', 'command -v "$0"', name], { timeoutMs: 30_000 }) === 'string',
  hasModule,
});

const WITHOUT_TUNNELS = 'containers on different hosts cannot reach each other';
const WITHOUT_NFT =
  'there are no virtual IPs, names resolve to task addresses, containers can reach the tunnel ports of all nodes, and any host can reach those of this node';
const WITHOUT_WIREGUARD = 'an encrypted network cannot span this host and another';

/** The Debian package of each program, and what happens without it. */
const PROGRAMS = [
  { name: 'ip', from: 'iproute2', without: WITHOUT_TUNNELS },
  { name: 'bridge', from: 'iproute2', without: WITHOUT_TUNNELS },
  { name: 'nft', from: 'nftables', without: WITHOUT_NFT },
  {
    name: 'conntrack',
    from: 'conntrack',
    without: 'UDP flows to a virtual IP stay with a task that has stopped',
  },
  { name: 'wg', from: 'wireguard-tools', without: WITHOUT_WIREGUARD },
  { name: 'nsenter', from: 'util-linux', without: WITHOUT_WIREGUARD },
  { name: 'unshare', from: 'util-linux', without: WITHOUT_WIREGUARD },
] as const;

export function user({ isRoot }: Host): Seen {
  return isRoot
    ? good('root')
    : weak('not root', `run the node as root; otherwise ${WITHOUT_TUNNELS}, ${WITHOUT_NFT}`);
}

export function programs({ hasProgram }: Host): Seen {
  const missing = PROGRAMS.filter(({ name }) => !hasProgram(name));
  if (missing.length === 0) return good(PROGRAMS.map(({ name }) => name).join(', '));
  const packages = [...new Set(missing.map(({ from }) => from))].join(' ');
  const losses = missing.map(({ name, without }) => `without ${name}, ${without}`).join('; ');
  return weak(
    `missing: ${missing.map(({ name }) => name).join(', ')}`,
    `apt-get install ${packages} (${losses})`,
  );
}

const WITHOUT = {
  rsync: 'volumes cannot be moved or copied to or from a node',
  restic: 'the volumes of a node cannot be backed up or restored',
  nft: WITHOUT_NFT,
} as const;

const NODES_SHOWN = 5;

type Place = ProgramStatus & { readonly place: string };

function placesText(places: readonly Place[]): string {
  const shown = places.slice(0, NODES_SHOWN).map(({ place }) => place);
  const more = places.length > NODES_SHOWN ? ` and ${places.length - NODES_SHOWN} more` : '';
  return `${shown.join(', ')}${more}`;
}

/** `restic 0.14.0`, or with places if the versions differ. */
function versionsText(name: string, places: readonly Place[]): string {
  const groups = [...Map.groupBy(places, ({ version }) => version || 'of unknown version')];
  return groups
    .map(
      ([version, some]) =>
        `${name} ${version}${groups.length > 1 ? ` on ${placesText(some)}` : ''}`,
    )
    .join('; ');
}

/**
 * The versions of programs and the results of their trials.
 * @param own those of this host
 * @param nodes what the cluster's nodes have reported, as far as a manager on this host knows
 */
export function triedPrograms(
  own: readonly (ProgramStatus & { readonly name: keyof typeof WITHOUT })[],
  nodes: readonly NodeVolumeAbilities[],
): Seen {
  const all = own.map((status) => {
    const { name } = status;
    const others = nodes.flatMap(({ hostname, abilities }): Place | [] => {
      const version = abilities.programs.find((each) => each.name === name)?.version;
      // Companions do not report nft.
      if (name === 'nft' && version === undefined) return [];
      const problem = printable(reportedProblem(abilities, name));
      return { name, version: printable(version ?? ''), problem, place: hostname };
    });
    const places = [{ ...status, place: 'this host' }, ...others];
    const missing = places.filter(({ problem }) => problem === notInstalled(name));
    const present = places.filter((each) => !missing.includes(each));
    return { name, missing, present, unusable: present.filter(({ problem }) => problem !== '') };
  });
  const lacking = all.filter(({ missing }) => missing.length > 0);
  const unusable = all.filter((each) => each.unusable.length > 0);
  if (lacking.length + unusable.length === 0)
    return good(all.map(({ name, present }) => versionsText(name, present)).join('; '));
  const [texts, advice]: [string[], string[]] = [[], []];
  if (lacking.length > 0) {
    const packages = lacking.map(({ name }) => (name === 'nft' ? 'nftables' : name)).join(' ');
    const losses = lacking.map(({ name }) => `without ${name}, ${WITHOUT[name]}`).join('; ');
    texts.push(
      `missing: ${lacking.map(({ name, missing }) => `${name} on ${placesText(missing)}`).join('; ')}`,
    );
    advice.push(`apt-get install ${packages} (${losses})`);
  }
  for (const { name, unusable: places } of unusable) {
    for (const [problem, some] of Map.groupBy(places, (each) => each.problem)) {
      texts.push(`unusable: ${versionsText(name, some.slice(0, 1))} on ${placesText(some)}`);
      advice.push(`${problem} (until then, ${WITHOUT[name]})`);
    }
  }
  return weak(texts.join('; '), advice.join('; '));
}

export function wireGuard(host: Host): Seen {
  if (host.hasModule('wireguard')) return good('kernel module');
  const advice = 'use a kernel with WireGuard (Linux 5.6 or later)';
  return host.hasProgram('wireguard-go')
    ? weak('wireguard-go, no kernel module', `${advice}; wireguard-go needs much more CPU`)
    : weak('no kernel module', `${advice}; without it ${WITHOUT_WIREGUARD}`);
}
