/** `skein volume reset`. */
import { argument } from '../../cli/flags/arguments.ts';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { confirm, yesFlag } from '../../cli/confirm.ts';
import { withCluster } from '../../cli/connection.ts';
import { findTrackedVolume } from '../../cli/volume/lookup.ts';

export class VolumeResetCommand extends ClientCommand {
  static override summary = "Abandon a volume's data so that its tasks can start on any node";
  static override description =
    'Allowed when the volume is missing, or its node is down, drained or removed. Nothing is deleted: ' +
    '"skein volume adopt" returns to the old data if its node comes back. Tasks avoid a Skein node while it has that data.';

  static override examples = ['<%= config.bin %> <%= command.id %> shop_data'];
  static override names = { volume: 'volume' } as const;
  static override args = {
    volume: argument('Volume name, or NAME@NODE if several volumes have the name'),
  };
  static override flags = yesFlag;

  async run(): Promise<void> {
    const { args, flags } = await this.parse(VolumeResetCommand);
    await withCluster(flags.socket, async (cluster) => {
      const { id, name, hostname } = await findTrackedVolume(cluster, args.volume, 'reset');
      const where = hostname === '' ? '' : ` on node ${hostname}`;
      await confirm(
        flags,
        `Tasks will start on any node, without the data of volume ${name}${where}.`,
      );
      await cluster.volumes.Reset({ id });
      this.print(args.volume);
    });
  }
}
