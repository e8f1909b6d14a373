/** `skein dns provider rm`. */
import { Flags } from '@oclif/core';
import type { Cluster } from '../../../../shared/client/cluster.ts';
import { requireFeature } from '../../../../shared/client/features.ts';
import { RemovalCommand } from '../../../cli/base-commands/removal-command.ts';

export class DnsProviderRmCommand extends RemovalCommand {
  static override summary =
    'Remove the DNS providers of zones, and leave their records as they are';
  static override usage = 'dns provider rm [FLAGS] ZONE...';
  static override flags = {
    force: Flags.boolean({ description: 'Remove the provider even if routes need it' }),
  };
  protected override readonly kind = 'zone';

  protected override async remove(cluster: Cluster, zone: string, force: boolean): Promise<void> {
    await requireFeature(cluster, 'dns');
    await cluster.dns.RemoveProvider({ zone, force });
  }
}
