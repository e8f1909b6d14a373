/** `skein image prune`. */
import { Flags } from '@oclif/core';
import { requireFeature } from '../../../shared/client/features.ts';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { withCluster } from '../../cli/connection.ts';
import { imageRow } from '../../cli/images/present.ts';
import { sizeText } from '../../../shared/kit/size-text.ts';

export class ImagePruneCommand extends ClientCommand {
  static override summary = "Remove unused images from the cluster's store";
  static override description =
    'Keeps every image that a service uses or would use after a rollback. Without --all, it also ' +
    'keeps those pushed within the last hour, and the newest images of each name. The builds of a ' +
    'removed service count among the newest only for a day.';
  static override flags = {
    all: Flags.boolean({ char: 'a', description: 'Remove every image that no service needs' }),
    'dry-run': Flags.boolean({ description: 'Print the images without removing them' }),
  };

  async run(): Promise<void> {
    const { flags } = await this.parse(ImagePruneCommand);
    const { all, 'dry-run': dryRun } = flags;
    const { removed, size } = await withCluster(flags.socket, async (cluster) => {
      await requireFeature(cluster, 'images');
      return cluster.images.PruneImages({ all, dryRun });
    });
    for (const { record } of removed.map(imageRow)) this.print(`${record.name}@${record.digest}`);
    const count = `${removed.length} ${removed.length === 1 ? 'image' : 'images'}`;
    const verb = dryRun ? 'Would remove' : 'Removed';
    this.terminal.err(`${verb} ${count} (${sizeText(size)} uncompressed)\n`);
  }
}
