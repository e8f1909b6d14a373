/** `skein volume revert`. */
import { Flags } from '@oclif/core';
import { requireFeature } from '../../../shared/client/features.ts';
import { findLiveNode } from '../../../shared/client/lookup.ts';
import { directoryVolumeName } from '../../../shared/model/data/volumes.ts';
import type { SetAsideData } from '../../../shared/wire/gen/volume_records.ts';
import type { NamedVolume, RevertVolumeResponse } from '../../../shared/wire/gen/volumes.ts';
import { argument } from '../../cli/flags/arguments.ts';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { CommandError } from '../../cli/command-error.ts';
import { confirm, yesFlag } from '../../cli/confirm.ts';
import { withCluster } from '../../cli/connection.ts';
import { followOperation } from '../../cli/volume/follow.ts';
import { listVolumes } from '../../cli/volume/lookup.ts';
import { reasonText } from '../../cli/volume/present.ts';
import { operateOnVolumes } from '../../cli/volume/operate.ts';
import { volumeWaitFlags } from '../../cli/volume/wait-flags.ts';
import { timeoutMsOf } from '../../cli/rollout/wait.ts';
import { volumeTitle } from '../../../shared/model/data/volume-titles.ts';
import { hostDate } from '../../../shared/model/host-time.ts';

type Found = { readonly volume: NamedVolume; readonly data: SetAsideData; readonly name: string };

function findSetAside(volumes: readonly NamedVolume[], reference: string): Found {
  const found = volumes
    .flatMap((volume) =>
      (volume.record?.setAside ?? []).map((data) => ({
        volume,
        data,
        name: directoryVolumeName(volume.name, data.directory),
      })),
    )
    .filter(({ volume, name }) => [name, volume.name, volumeTitle(volume)].includes(reference));
  const [first] = found;
  if (first !== undefined && found.length === 1) return first;
  const cause =
    first === undefined
      ? 'no such data is set aside'
      : `there are several; name one of ${found.map(({ name }) => name).join(', ')}`;
  throw new CommandError(`cannot revert to ${reference}: ${cause}. See "skein volume ls --all"`);
}

function consequenceOf({ data }: Found, { names, unchangedNames }: RevertVolumeResponse): string {
  const at = hostDate(
    data.replacedBy === undefined ? data.at : (data.writtenAt ?? data.at),
  ).toISOString();
  return [
    `The tasks of ${names.join(', ')} will restart with the data of ${at} from node ` +
      `${data.place?.hostname ?? ''} (set aside: ${reasonText(data)}). The present data is set aside in turn.`,
    ...unchangedNames.map(
      (name) =>
        `Volume ${name}, which the same application uses, has no data of that time and stays as it is.`,
    ),
  ].join(' ');
}

export class VolumeRevertCommand extends ClientCommand {
  static override summary = 'Return to data that was set aside';
  static override description =
    'Undoes a restore, a failover or another revert. Volumes whose data was set aside together return together. ' +
    'The data that is replaced is set aside in turn, so nothing is deleted.';

  static override examples = [
    '<%= config.bin %> <%= command.id %> shop_data',
    '<%= config.bin %> <%= command.id %> shop_data.skein-k3v9x0q2m7ab-old',
  ];

  static override names = { data: 'volume' } as const;
  static override args = {
    data: argument('Name from "skein volume ls --all", or the name of a volume that has only one'),
  };

  static override flags = {
    to: Flags.string({
      description: "Node for the volume (default: the volume's node, or any if that is lost)",
    }),
    ...yesFlag,
    ...volumeWaitFlags,
  };

  async run(): Promise<void> {
    const { args, flags } = await this.parse(VolumeRevertCommand);
    const timeoutMs = timeoutMsOf(flags.timeout);
    await withCluster(flags.socket, async (cluster) => {
      await requireFeature(cluster, 'volume-recovery');
      const found = findSetAside(await listVolumes(cluster), args.data);
      const nodeId =
        flags.to === undefined ? '' : (await findLiveNode(cluster.control, flags.to)).id;
      const request = { id: found.volume.id, directory: found.data.directory, nodeId };
      const text = consequenceOf(found, await cluster.volumes.Revert({ ...request, dryRun: true }));
      if (flags.yes) this.terminal.err(`${text}\n`);
      await confirm(flags, text);
      const operation = { volumes: [found.volume], timeoutMs, detach: flags.detach };
      await operateOnVolumes(cluster, this.terminal, operation, async () => {
        const { operationId, names } = await cluster.volumes.Revert(request);
        const followed = { volumeId: request.id, operationId, timeoutMs, quiet: flags.quiet };
        const result = flags.detach
          ? undefined
          : await followOperation(cluster, this.terminal, followed);
        for (const name of names) this.print(name);
        return result?.services ?? [];
      });
    });
  }
}
