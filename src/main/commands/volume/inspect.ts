/** `skein volume inspect`. */
import type { Cluster } from '../../../shared/client/cluster.ts';
import { forFlag } from '../../cli/flags/flag-map.ts';
import { InspectCommand, type InspectFlags } from '../../cli/base-commands/inspect-command.ts';
import { formatOf } from '../../cli/present/format.ts';
import { rowFields } from '../../cli/present/list-fields.ts';
import { findVolume } from '../../cli/volume/lookup.ts';
import { VOLUME_COLUMNS, volumeJson } from '../../cli/volume/present.ts';

export class VolumeInspectCommand extends InspectCommand {
  static override summary = 'Show details of volumes';
  static override usage = 'volume inspect [FLAGS] VOLUME...';
  static override names = { '...': 'volume' } as const;
  protected override readonly kind = 'volume';

  protected override async inspect(
    cluster: Cluster,
    reference: string,
    flags: InspectFlags,
  ): Promise<void> {
    const format = forFlag('format', () => formatOf(flags.format));
    const volume = await findVolume(cluster, reference);
    const json = volumeJson(volume);
    if (format.kind === 'template')
      this.print(format.template.expand(rowFields(VOLUME_COLUMNS, volume, json)));
    else await this.showJson(flags, json);
  }
}
