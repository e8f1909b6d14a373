/** `skein volume confirm`. */
import { Flags } from '@oclif/core';
import { requireFeature } from '../../../shared/client/features.ts';
import { unknownCopiesOf } from '../../../shared/model/data/unknown-copies.ts';
import { divergedDoubt } from '../../../shared/model/data/volume-place.ts';
import type { NamedVolume } from '../../../shared/wire/gen/volumes.ts';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { CommandError, ExitCode } from '../../cli/command-error.ts';
import { confirm, yesFlag } from '../../cli/confirm.ts';
import { withCluster } from '../../cli/connection.ts';
import { eachReference } from '../../cli/base-commands/each-reference.ts';
import { findTrackedVolume, listVolumes } from '../../cli/volume/lookup.ts';
import { referenceOf } from '../../../shared/model/data/volume-reference.ts';

const isInDoubt = ({ record }: NamedVolume): boolean =>
  record !== undefined &&
  (record.unconfirmed !== undefined ||
    unknownCopiesOf(record).length > 0 ||
    divergedDoubt(record, () => []) !== undefined);

const consequenceOf = ({ name, hostname }: NamedVolume): string =>
  hostname === ''
    ? `Tasks will start on any node, without the data of volume ${name}.`
    : `Tasks and backups will use volume ${name} as it is on node ${hostname}, even if another node has newer data.`;

export class VolumeConfirmCommand extends ClientCommand {
  static override summary =
    "Accept the data on a volume's node, although another may have newer data";
  static override description =
    'After "skein cluster restore", tasks wait until every node that could have newer data has reported. This ' +
    'command ends that wait. It also accepts a volume whose task has started without its data, or whose newer ' +
    'data was found on another node, and closes the problems that report an automatic failover or an unknown standby copy or backup. No data is changed, and no task is stopped.';

  static override examples = [
    '<%= config.bin %> <%= command.id %> shop_data',
    '<%= config.bin %> <%= command.id %> --all',
  ];

  static override usage = 'volume confirm [FLAGS] [VOLUME...]';
  static override names = { '...': 'volume' } as const;
  static override strict = false;
  static override flags = {
    all: Flags.boolean({ description: 'Confirm every volume that is unconfirmed' }),
    ...yesFlag,
  };

  async run(): Promise<void> {
    const { argv, flags } = await this.parse(VolumeConfirmCommand);
    if ((argv.length === 0) === !flags.all)
      throw new CommandError('specify either volumes or --all', ExitCode.USAGE);
    await withCluster(flags.socket, async (cluster) => {
      await requireFeature(cluster, 'volume-recovery');
      const all = flags.all ? await listVolumes(cluster) : [];
      const waiting = all.filter(({ record }) => record?.unconfirmed !== undefined);
      if (flags.all && waiting.length === 0)
        return this.terminal.err('No volume is unconfirmed.\n');
      const references = flags.all ? waiting.map((each) => referenceOf(each, all)) : argv;
      await eachReference('volume', references, async (reference) => {
        const volume = await findTrackedVolume(cluster, reference, 'confirm');
        if (isInDoubt(volume)) await confirm(flags, consequenceOf(volume));
        // Only the leader knows whether the volume has unknown backups.
        await cluster.volumes.Confirm({ id: volume.id });
        this.print(reference);
      });
    });
  }
}
