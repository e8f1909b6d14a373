/** `skein image rm`. */
import type { Cluster } from '../../../shared/client/cluster.ts';
import { requireFeature } from '../../../shared/client/features.ts';
import { RemovalCommand } from '../../cli/base-commands/removal-command.ts';

export class ImageRmCommand extends RemovalCommand {
  static override summary = "Remove images from the cluster's store";
  static override description =
    'IMAGE is NAME:TAG, NAME@DIGEST, an ID, or NAME for all images of that name. An image that a ' +
    'service uses, or would use after a rollback, cannot be removed.';
  static override examples = ['<%= config.bin %> <%= command.id %> shop/web:1.4'];
  static override usage = 'image rm [FLAGS] IMAGE...';

  protected readonly kind = 'image';

  protected async remove(cluster: Cluster, image: string): Promise<void> {
    await requireFeature(cluster, 'images');
    await cluster.images.RemoveImage({ image });
  }
}
