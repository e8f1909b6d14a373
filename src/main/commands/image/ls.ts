/** `skein image ls`. */
import { requireFeature } from '../../../shared/client/features.ts';
import { ClientCommand, listFlags } from '../../cli/base-commands/client-command.ts';
import { withCluster } from '../../cli/connection.ts';
import { filtersOf } from '../../cli/flags/filters.ts';
import {
  imageColumns,
  imageId,
  imageJson,
  type ImageRow,
  imageRow,
} from '../../cli/images/present.ts';

const FILTERS: Readonly<Record<string, (image: ImageRow, value: string) => boolean>> = {
  name: ({ record }, value) => record.name.startsWith(value),
  service: ({ usedBy }, value) => usedBy.includes(value),
};

export class ImageLsCommand extends ClientCommand {
  static override summary = "List the images in the cluster's store";
  static override description = `Filters: ${Object.keys(FILTERS).join(', ')}.`;
  static override names = { '--filter': 'filter' } as const;
  static override flags = listFlags;

  async run(): Promise<void> {
    const { flags } = await this.parse(ImageLsCommand);
    const filters = [...filtersOf(flags.filter, Object.keys(FILTERS))];
    await withCluster(flags.socket, async (cluster) => {
      await requireFeature(cluster, 'images');
      const { images, warnings } = await cluster.images.ListImages({});
      const rows = images
        .map(imageRow)
        .filter((image) =>
          filters.every(([key, values]) => values.some((value) => FILTERS[key]?.(image, value))),
        );
      const columns = imageColumns(cluster.clock.nowMs());
      this.list(flags, { rows, id: imageId, columns, json: imageJson });
      for (const warning of warnings) this.terminal.err(`Warning: ${warning}\n`);
    });
  }
}
