/** What is left to the user after a server was replaced or the cluster was rebuilt, in the order in which to do it. */
import type { Cluster } from '../../../shared/client/cluster.ts';
import { allVolumes } from '../../../shared/client/data-notes.ts';
import { nodeName, skeinCommand } from '../../../shared/client/diagnosis/diagnosis.ts';
import { heldServiceIds } from '../../../shared/client/held-services.ts';
import { failoverCopyOf } from '../../../shared/model/data/volume-moves.ts';
import { referenceOf } from '../../../shared/model/data/volume-reference.ts';
import { mountsInUse, titleAmong } from '../../../shared/model/data/volume-titles.ts';
import { isEngineNode } from '../../../shared/model/nodes/engines.ts';
import { isReady } from '../../../shared/model/states.ts';
import { Code, unless } from '../../../shared/rpc/errors.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import type { ClusterState } from './cluster-state.ts';
import type { Item, Leftover } from './section.ts';
import type { Survey } from './survey.ts';

const leftover = (subject: string, detail: string, ...command: readonly string[]): Leftover => ({
  kind: 'leftover',
  subject,
  detail,
  commands: command.length === 0 ? [] : [skeinCommand(...command)],
});

/** `node retire` names any other data on the nodes, and refuses to give it up. */
async function volumeItems(
  cluster: Cluster,
  dead: readonly Node[],
  live: readonly Node[],
): Promise<readonly Item[]> {
  const all = dead.length === 0 ? [] : await allVolumes(cluster);
  const mounts = mountsInUse(all);
  const dataOf = (names: readonly string[]): string =>
    `data of ${names.map((name) => titleAmong(name, mounts)).join(', ')}`;
  const items: Item[] = [];
  const failingOver = new Set<string>();
  const backedUp: string[] = [];
  for (const volume of all) {
    const { id, name, record, backupAt } = volume;
    const home = dead.find((node) => node.id === record?.home?.nodeId);
    if (record === undefined || home === undefined || failingOver.has(`${name}@${home.id}`))
      continue;
    if (!failoverCopyOf(record, (nodeId) => live.some((node) => node.id === nodeId))) {
      if (backupAt !== undefined) backedUp.push(name);
      continue;
    }
    // One command moves a whole group. If the leader refuses it for now, the command says why.
    const plan = await unless(
      Code.FAILED_PRECONDITION,
      cluster.volumes.FailOver({ id, dryRun: true }),
    );
    const names = plan?.names ?? [name];
    for (const each of names) failingOver.add(`${each}@${home.id}`);
    const detail = `lost with ${nodeName(home)}; continue from the standby copy`;
    items.push(leftover(dataOf(names), detail, 'volume', 'failover', referenceOf(volume, all)));
  }
  if (backedUp.length === 0) return items;
  const detail = 'lost, and no standby copy is left; continue from the last backup';
  return [...items, leftover(dataOf(backedUp), detail, 'backup', 'restore', '--lost')];
}

/** Never run for the user, so that a test cannot take production's backups or visitors (CFL10). */
async function resumeItems(cluster: Cluster): Promise<readonly Item[]> {
  const { backups, dns } = cluster;
  const [ofBackups, ofDns, heldIds] = await Promise.all([
    unless(Code.UNIMPLEMENTED, backups.ListTargets({})),
    unless(Code.UNIMPLEMENTED, dns.ListProviders({})),
    heldServiceIds(cluster),
  ]);
  const advice = 'resume only if this cluster is to be production, never in a test';
  const detail = `read-only; ${advice}`;
  const items: Item[] = [];
  // First, so that the services answer when visitors arrive.
  if (heldIds.length > 0)
    items.push(leftover('services and backups', `on hold; ${advice}`, 'backup', 'resume'));
  else if (ofBackups?.targets.some(({ isReadOnly }) => isReadOnly) === true)
    items.push(leftover('backups', detail, 'backup', 'resume'));
  if (ofDns?.providers.some(({ held }) => held) === true) {
    items.push(leftover('DNS records', detail, 'dns', 'resume'));
    const { hosts } = await dns.ListHosts({});
    const cause = 'needed after the resume if a server was added since the backup';
    for (const { host } of hosts.filter(({ status }) => status === 'held'))
      items.push(leftover(`records of ${host}`, cause, 'dns', 'adopt', host));
  }
  return items;
}

export async function recoveryItems(
  cluster: Cluster,
  { members, unreachable }: Survey,
  { nodes, silent }: ClusterState,
): Promise<readonly Item[]> {
  const live = nodes.filter(
    (node) => isReady(node) && !silent.some(({ nodeId }) => nodeId === node.id),
  );
  const unlisted = nodes.filter(
    (node) => !isEngineNode(node) && !members.some(({ identity }) => identity.nodeId === node.id),
  );
  // Any of them may be on a server that could not be asked (CFL5).
  const isCertain = unreachable.length === 0;
  const dead = isCertain ? unlisted.filter((node) => !live.includes(node)) : [];
  const removal = (node: Node): Leftover => {
    const subject = `node ${nodeName(node)} (${node.status.addr})`;
    if (!isCertain) return leftover(subject, 'it is on none of the servers that were reached');
    return dead.includes(node)
      ? leftover(
          subject,
          'it is down, and on no server of the file',
          'node',
          'retire',
          '--no-uninstall',
          node.id,
        )
      : leftover(subject, 'it is on no server of the file', 'node', 'retire', node.id);
  };
  return [
    ...(await volumeItems(cluster, dead, live)),
    ...(await resumeItems(cluster)),
    ...unlisted.map(removal),
  ];
}
