/** `skein node drain`. */
import { Flags } from '@oclif/core';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { findNode } from '../../../shared/client/lookup.ts';
import { drainNode } from '../../../shared/client/operator.ts';
import { Code, unless } from '../../../shared/rpc/errors.ts';
import { NodeSpecAvailability } from '../../../shared/wire/gen/specs.ts';
import { NodeStatusState, TaskState } from '../../../shared/wire/gen/types.ts';
import { VolumeMode, VolumeRecordState } from '../../../shared/wire/gen/volume_records.ts';
import { type NamedVolume, NamedVolumeStatus } from '../../../shared/wire/gen/volumes.ts';
import { argument } from '../../cli/arguments.ts';
import { ClientCommand } from '../../cli/client-command.ts';
import { combined, CommandError } from '../../cli/command-error.ts';
import { withCluster } from '../../cli/connection.ts';
import { drainRefusals } from '../../cli/volume/drain-refusals.ts';
import { VolumeWatch } from '../../cli/volume/follow.ts';
import { leftByDrain } from '../../cli/volume/node-data.ts';
import { drainNotes } from '../../cli/volume/notes.ts';
import { volumeWaitFlags } from '../../cli/volume/wait-flags.ts';
import { timeoutMsOf } from '../../cli/wait.ts';

export class NodeDrainCommand extends ClientCommand {
  static override summary = "Move a node's tasks and volumes to other nodes, and wait for that";
  static override description =
    'Sets the availability to drain. A task with a volume in mode follow runs until its data has been ' +
    'copied. If a volume cannot move, its task stops and waits, and the command fails with the reason. ' +
    'The same applies to a task that is pinned by a bind mount.';

  static override examples = [
    '<%= config.bin %> <%= command.id %> worker-1',
    '<%= config.bin %> <%= command.id %> --leave-volumes worker-1',
  ];

  static override args = { node: argument('Host name or ID of the node') };
  static override flags = {
    'leave-volumes': Flags.boolean({
      description:
        'Keep the volumes and bind mounts on the node, as for a reboot; their tasks stop until it is active again',
      default: false,
    }),
    ...volumeWaitFlags,
  };

  async run(): Promise<void> {
    const { args, flags } = await this.parse(NodeDrainCommand);
    const timeoutMs = timeoutMsOf(flags.timeout);
    const leaveVolumes = flags['leave-volumes'];
    await withCluster(flags.socket, async (cluster) => {
      const { id: nodeId } = await findNode(cluster.control, args.node);
      const listed = await unless(
        Code.UNIMPLEMENTED,
        cluster.volumes.ListNamedVolumes({ withAbilities: true }),
      );
      const refusals = listed === undefined ? [] : drainRefusals(listed, nodeId, { leaveVolumes });
      if (refusals.length > 0)
        throw combined(
          refusals.map((cause) => new CommandError(`cannot drain node ${args.node}: ${cause}`)),
        );
      const left = await leftByDrain(cluster, nodeId);
      const drained = await unless(
        Code.UNIMPLEMENTED,
        cluster.volumes.Drain({ nodeId, leaveVolumes }),
      );
      // An older leader moves no volumes.
      if (drained === undefined) await drainNode(cluster, nodeId);
      this.terminal.err((await drainNotes(cluster, nodeId)) + left.notes);
      if (!flags.detach) {
        const own = (listed?.volumes ?? []).filter((volume) => isLeaving(volume, nodeId));
        const ids = drained === undefined || leaveVolumes ? [] : own.map(({ id }) => id);
        const watch = new VolumeWatch(cluster, this.terminal, { timeoutMs, quiet: flags.quiet });
        const volumes =
          ids.length === 0 ? [] : await watch.volumes(ids, (volume) => isPending(volume, nodeId));
        await watch.until(() => isEmpty(cluster, nodeId, args.node));
        await watch.services(volumes.filter((volume) => !hasStayed(volume, nodeId)));
        const failures = volumes.filter((volume) => hasStayed(volume, nodeId)).map(failureOf);
        if (!leaveVolumes) failures.push(...left.failures);
        if (failures.length > 0) throw combined(failures);
      }
      this.print(nodeId);
    });
  }
}

const isLeaving = ({ nodeIds, mode, record }: NamedVolume, nodeId: string): boolean =>
  nodeIds.includes(nodeId) &&
  mode === VolumeMode.FOLLOW &&
  record?.state === VolumeRecordState.BOUND;

/** A volume on an engine that another active node shares is READY, and has no need to move. */
const hasStayed = (volume: NamedVolume, nodeId: string): boolean =>
  isLeaving(volume, nodeId) && volume.status !== NamedVolumeStatus.READY;

function isPending(volume: NamedVolume, nodeId: string): boolean {
  const { operation, outcome, staysDuringDrain, trial } = volume.record ?? {};
  if (trial !== undefined) return true;
  // An operation that waits for a node that is down may wait for ever.
  if (operation !== undefined) return volume.status !== NamedVolumeStatus.NODE_DOWN;
  const isDrained = hasStayed(volume, nodeId) && volume.status === NamedVolumeStatus.NODE_DRAINED;
  return isDrained && outcome?.gaveUp !== true && staysDuringDrain !== true;
}

function failureOf({ name, hostname, status, record }: NamedVolume): CommandError {
  const error = record?.outcome?.error ?? '';
  const cause =
    status === NamedVolumeStatus.NODE_DOWN
      ? `node ${hostname} is down`
      : error || 'it was left on its node';
  return new CommandError(
    `cannot move volume ${name}: ${cause}. Its tasks wait. Fix that and drain the node again, or make ` +
      `it active: skein node update --availability active ${hostname}`,
  );
}

/** A node that is down reports nothing more. */
async function isEmpty({ control }: Cluster, nodeId: string, name: string): Promise<boolean> {
  const { node } = await control.GetNode({ nodeId });
  if (node?.spec.availability !== NodeSpecAvailability.DRAIN)
    throw new CommandError(`cannot drain node ${name}: its availability was changed meanwhile`);
  if (node.status.state === NodeStatusState.DOWN) return true;
  const { tasks } = await control.ListTasks({ filters: { nodeIds: [nodeId] } });
  return tasks.every(
    ({ serviceId, status: { state } }) =>
      serviceId === '' || state < TaskState.ASSIGNED || state > TaskState.RUNNING,
  );
}
