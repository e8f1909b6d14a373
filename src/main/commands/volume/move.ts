/** `skein volume move`. */
import { Args, Flags } from '@oclif/core';
import { skeinCommand } from '../../../shared/client/diagnosis/diagnosis.ts';
import { requireFeature } from '../../../shared/client/features.ts';
import { findLiveNode } from '../../../shared/client/lookup.ts';
import { withAllTitles } from '../../../shared/model/data/volume-titles.ts';
import { VolumeStorage } from '../../../shared/wire/gen/volume_records.ts';
import type { NamedVolume } from '../../../shared/wire/gen/volumes.ts';
import { argument } from '../../cli/flags/arguments.ts';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { CommandError } from '../../cli/command-error.ts';
import { withCluster } from '../../cli/connection.ts';
import { followOperation } from '../../cli/volume/follow.ts';
import { findTrackedVolume, listVolumes, withTitledErrors } from '../../cli/volume/lookup.ts';
import { operateOnVolumes } from '../../cli/volume/operate.ts';
import { volumeWaitFlags } from '../../cli/volume/wait-flags.ts';
import { NotConverged, timeoutMsOf } from '../../cli/rollout/wait.ts';
import { warnOf } from '../../../shared/client/service-writes.ts';
import { warnOn } from '../../cli/present/plan.ts';

function storageOf(pool: boolean | undefined): VolumeStorage {
  if (pool === undefined) return VolumeStorage.UNCHANGED;
  return pool ? VolumeStorage.POOL : VolumeStorage.DOCKER;
}

/** @param volume as it was before the move */
function wayBack({ name, hostname, isPooled }: NamedVolume, pool: boolean | undefined): string {
  const storage = pool === undefined ? [] : [isPooled ? '--pool' : '--no-pool'];
  return `To move the volume back: ${skeinCommand('volume', 'move', ...storage, name, hostname)}`;
}

export class VolumeMoveCommand extends ClientCommand {
  static override summary = 'Move a volume to another node, or into or out of a pool';
  static override description =
    'Copies the data while the tasks run, stops them, sends the last changes, and starts them on the new ' +
    'node. Other volumes of the same tasks move too, as do those on its node that share the copies of its stack. ' +
    'If the move fails, the tasks stay where they are. If they ' +
    'cannot start on the new node, the volume moves back.';

  static override examples = [
    '<%= config.bin %> <%= command.id %> shop_data worker-2',
    '<%= config.bin %> <%= command.id %> --pool shop_data',
  ];
  static override names = { volume: 'volume' } as const;
  static override args = {
    volume: argument('Volume name, or NAME@NODE if several volumes have the name'),
    node: Args.string({
      description:
        'Host name or ID of the new node; by default the one that placement prefers, or with --[no-]pool its own',
      ignoreStdin: true,
    }),
  };

  static override flags = {
    pool: Flags.boolean({
      allowNo: true,
      description: "Put the data into the node's pool, or with --no-pool into Docker's directory",
    }),
    ...volumeWaitFlags,
  };

  async run(): Promise<void> {
    const { args, flags } = await this.parse(VolumeMoveCommand);
    const timeoutMs = timeoutMsOf(flags.timeout);
    await withCluster(flags.socket, async (cluster) => {
      const { pool } = flags;
      await requireFeature(cluster, pool === undefined ? 'volume-moves' : 'volume-pools');
      const volume = await findTrackedVolume(cluster, args.volume, 'move');
      const { id, name, nodeIds } = volume;
      const nodeId =
        args.node === undefined ? '' : (await findLiveNode(cluster.control, args.node)).id;
      const staysOnNode = nodeId === '' ? pool !== undefined : nodeIds.includes(nodeId);
      if (!staysOnNode) await warnOf(cluster, { movedVolumeId: id }, warnOn(this.terminal));
      const all = await listVolumes(cluster);
      const say = (text: string): void => this.terminal.err(withAllTitles(text, all));
      const operation = { volumes: [volume], timeoutMs, detach: flags.detach };
      let hasMoved = false;
      await operateOnVolumes(cluster, this.terminal, operation, async () => {
        const { operationId, names } = await withTitledErrors(all, () =>
          cluster.volumes.Move({ id, nodeId, storage: storageOf(pool) }),
        );
        const others = names.filter((each) => each !== name);
        if (operationId === '' && pool !== undefined)
          say(`Volume ${name} is ${pool ? 'already' : 'not'} in a pool\n`);
        else if (operationId === '')
          say(`Node ${args.node ?? ''} already has the data of volume ${name}\n`);
        else if (others.length > 0)
          say(`Also moving ${others.join(', ')}, which must stay with it\n`);
        if (operationId === '' || flags.detach) return [];
        const { services } = await withTitledErrors(all, () =>
          followOperation(cluster, this.terminal, {
            volumeId: id,
            operationId,
            isPooled: pool,
            timeoutMs,
            quiet: flags.quiet,
          }),
        );
        hasMoved = true;
        return services;
      }).catch((error: unknown) => {
        if (!hasMoved || !(error instanceof NotConverged)) throw error;
        throw new CommandError([...error.lines, wayBack(volume, pool)], error.exitCode);
      });
      this.print(args.volume);
    });
  }
}
