/** What a move, a backup or a drain does to data in bind mounts and anonymous volumes (BIND7, ANON4). */
import type { Cluster } from '../../../shared/client/cluster.ts';
import {
  anonymousNotes,
  listServiceData,
  pinCommand,
} from '../../../shared/client/deploy/data-warnings.ts';
import { skeinCommand } from '../../../shared/client/diagnosis.ts';
import { NodeSpecAvailability } from '../../../shared/wire/gen/specs.ts';
import { CommandError } from '../command-error.ts';
import { unreplacedNotes } from '../unreplaced-tasks.ts';
import { warningsOf } from '../present/plan.ts';

async function fateNotes(
  clients: Cluster,
  services: readonly string[],
  fate: string,
): Promise<string> {
  const all = services.length === 0 ? [] : ((await listServiceData(clients)) ?? []);
  return warningsOf(
    all
      .filter(({ service }) => services.includes(service))
      .flatMap((data) => anonymousNotes(data, fate)),
  );
}

const NOT_MOVED = 'A task that moves to another node starts without that data';

/** Before tasks of these services move, with their volumes or in a rebalance. */
export const movedDataNotes = (clients: Cluster, services: readonly string[]): Promise<string> =>
  fateNotes(clients, services, NOT_MOVED);

/** For a backup of volumes that these services use. */
export const backupDataNotes = (clients: Cluster, services: readonly string[]): Promise<string> =>
  fateNotes(clients, services, 'That data is not in the backup');

export type LeftByDrain = {
  readonly notes: string;
  /** One for each service that cannot run until the node is active again. */
  readonly failures: readonly CommandError[];
};

/** What stays behind or is not replaced when this node is drained. Call it before the drain, while the tasks still run there. */
export async function leftByDrain(cluster: Cluster, nodeId: string): Promise<LeftByDrain> {
  const all = (await listServiceData(cluster)) ?? [];
  const { tasks } = await cluster.control.ListTasks({ filters: { nodeIds: [nodeId] } });
  const notes = unreplacedNotes(tasks);
  const failures: CommandError[] = [];
  if (all.length === 0) return { notes: warningsOf(notes), failures };
  const { nodes } = await cluster.control.ListNodes({});
  const { services } = await cluster.control.ListServices({});
  const isOtherActive = (id: string): boolean =>
    id !== nodeId &&
    nodes.some((node) => node.id === id && node.spec.availability === NodeSpecAvailability.ACTIVE);
  for (const data of all) {
    const { service, stays, isChosen } = data;
    const mode = services.find(({ spec }) => spec.annotations.name === service)?.spec.mode;
    const here = data.directories.filter(
      ({ nodeIds }) => nodeIds.includes(nodeId) && !nodeIds.some(isOtherActive),
    );
    for (const { path, hostname } of here) {
      const effect = stays
        ? `cannot run until node ${hostname} is active again`
        : 'moves to another node without its data';
      const hint = stays || isChosen ? '' : `. To keep it with its data: ${pinCommand(service)}`;
      notes.push(`service ${service} ${effect}: the bind mount ${path} stays behind${hint}`);
    }
    const [first] = here;
    if (first !== undefined && stays && mode?.case === 'replicated' && mode.value.replicas > 0n) {
      failures.push(
        new CommandError(
          `cannot move service ${service}: the bind mount ${first.path} is on node ${first.hostname}, so its task ` +
            `waits. Copy the directory to another node and run "${skeinCommand('volume', 'adopt', first.path)} NODE", ` +
            `or run "${skeinCommand('node', 'update', '--availability', 'active', first.hostname)}". ` +
            'For a reboot, drain with --leave-volumes',
        ),
      );
    }
    if (data.nodeIds.includes(nodeId)) notes.push(...anonymousNotes(data, NOT_MOVED));
  }
  return { notes: warningsOf(notes), failures };
}
