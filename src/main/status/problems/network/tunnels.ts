/** Networks whose traffic is exposed on public addresses, and nodes that cannot take part in encrypted ones. */
import { nodeName, skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { tunnelAddress, wireGuardKey } from '../../../../shared/model/nodes/engines.ts';
import { ANY_SOURCE, clusterSources } from '../../../../shared/model/networks/mesh-sources.ts';
import {
  encryptionModeOf,
  isEncryptedByDefault,
  isPlainByOmission,
  isPublicIpv4,
} from '../../../../shared/model/networks/network-encryption.ts';
import { hasEnded } from '../../../../shared/model/states.ts';
import type { Network } from '../../../../shared/wire/gen/objects.ts';
import { NodeSpecAvailability } from '../../../../shared/wire/gen/specs.ts';
import { NodeStatusState } from '../../../../shared/wire/gen/types.ts';
import type { View } from '../../../cluster/store/view.ts';
import type { ProblemsContext } from '../context.ts';
import type { Found, ProblemSource, SourceReport } from '../source.ts';

const NAMES_MAX = 3;
/** Finding the hosts of the networks reads their tasks, so it is not repeated for each change of a task. */
const TASKS_MS = 5000;

/** The tunnel address of each node that has one, by node ID. */
type Addresses = ReadonlyMap<string, string>;

function namesOf(networks: readonly Network[]): string {
  const names = networks.map(({ spec }) => spec.annotations.name).toSorted();
  const more = names.length > NAMES_MAX ? ` and ${names.length - NAMES_MAX} more` : '';
  return `${names.length === 1 ? 'network' : 'networks'} ${names.slice(0, NAMES_MAX).join(', ')}${more}`;
}

function plainTunnels(view: View, addresses: Addresses): readonly Found[] {
  const [cluster] = view.clusters.all();
  const mode = encryptionModeOf(cluster?.spec);
  if (
    cluster === undefined ||
    mode === 'never' ||
    !addresses.values().some((host) => isPublicIpv4(host))
  )
    return [];
  const isOpen = clusterSources(cluster.spec).includes(ANY_SOURCE);
  const exposed = [...view.networks.all()].filter(({ id, spec }) => {
    if (!isPlainByOmission(spec)) return false;
    const hosts = new Set<string>();
    let hasPublic = false;
    return view.tasks.byReference('network', id).some((row) => {
      const host = hasEnded(row) ? undefined : addresses.get(row.nodeId);
      if (host === undefined || hosts.has(host)) return false;
      hosts.add(host);
      hasPublic ||= isPublicIpv4(host);
      return hasPublic && (isOpen || hosts.size > 1);
    });
  });
  if (exposed.length === 0) return [];
  const flags = [
    ...(isOpen ? ['--mesh-allow', 'nodes'] : []),
    ...(mode === undefined ? ['--encrypt-networks', 'auto'] : []),
  ];
  const reason =
    `the tunnels of ${namesOf(exposed)} use public addresses without encryption` +
    (isOpen ? ', and accept packets from any host that the firewall lets through' : '') +
    `; ${flags.length > 0 ? 'update the cluster, then ' : ''}recreate each network (docs/networking/networks.md), or accept this with "skein cluster update --encrypt-networks never"`;
  const command =
    flags.length > 0 ? skeinCommand('cluster', 'update', ...flags) : skeinCommand('network', 'ls');
  return [
    {
      code: 'plain-tunnels',
      kind: 'cluster',
      objectId: 'tunnels',
      name: 'cluster',
      reason,
      command,
    },
  ];
}

/** The scheduler avoids such a node without any task having to wait, so nothing else shows it. */
function missingWireGuard(view: View, addresses: Addresses): readonly Found[] {
  const networks = [...view.networks.all()].filter(({ spec }) => isEncryptedByDefault(spec));
  if (networks.length === 0 || new Set(addresses.values()).size < 2) return [];
  return [...view.nodes.all()]
    .filter(
      ({ status, spec }) =>
        status.state === NodeStatusState.READY && spec.availability !== NodeSpecAvailability.DRAIN,
    )
    .filter((node) => addresses.has(node.id) && wireGuardKey(node) === undefined)
    .map((node) => ({
      code: 'wireguard',
      kind: 'node',
      objectId: node.id,
      name: nodeName(node),
      reason: `cannot share the encrypted ${namesOf(networks)} with other hosts: it lacks wireguard-tools or a kernel with WireGuard; install them and restart Skein there`,
      command: skeinCommand('doctor'),
    }));
}

function problemsIn(view: View): SourceReport {
  const addresses = new Map<string, string>();
  for (const node of view.nodes.all()) {
    const address = tunnelAddress(node);
    if (address !== undefined) addresses.set(node.id, address);
  }
  return { found: [...plainTunnels(view, addresses), ...missingWireGuard(view, addresses)] };
}

export function tunnelProblems({
  store,
  nowMs,
}: Pick<ProblemsContext, 'store' | 'nowMs'>): ProblemSource {
  let report: SourceReport = { found: [] };
  let dueMs = -Infinity;
  return {
    subject: 'the encryption of networks',
    onChanges: (changes) => {
      const isUrgent = changes.some(({ kind }) => kind === 'cluster' || kind === 'network');
      dueMs = isUrgent ? -Infinity : Math.min(dueMs, nowMs() + TASKS_MS);
    },
    read: () => {
      if (nowMs() < dueMs) return report;
      dueMs = Infinity;
      return (report = store.view(problemsIn));
    },
  };
}
