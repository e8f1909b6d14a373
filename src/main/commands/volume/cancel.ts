/** `skein volume cancel`. */
import { requireFeature } from '../../../shared/client/features.ts';
import { argument } from '../../cli/flags/arguments.ts';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { withCluster } from '../../cli/connection.ts';
import { findTrackedVolume } from '../../cli/volume/lookup.ts';

export class VolumeCancelCommand extends ClientCommand {
  static override summary = "Cancel a volume's move, failover or restore";
  static override description =
    'The volume stays on its node with its data, and what was copied is deleted. To cancel the moves of a ' +
    'drain, make the node active again.';

  static override examples = ['<%= config.bin %> <%= command.id %> shop_data'];
  static override names = { volume: 'volume' } as const;
  static override args = {
    volume: argument('Volume name, or NAME@NODE if several volumes have the name'),
  };

  async run(): Promise<void> {
    const { args, flags } = await this.parse(VolumeCancelCommand);
    await withCluster(flags.socket, async (cluster) => {
      await requireFeature(cluster, 'volume-moves');
      const { id } = await findTrackedVolume(cluster, args.volume, 'cancel an operation on');
      await cluster.volumes.Cancel({ id });
      this.print(args.volume);
    });
  }
}
