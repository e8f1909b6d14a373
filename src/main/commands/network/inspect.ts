/** `skein network inspect`. */
import { Network } from '../../../shared/wire/gen/objects.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { InspectCommand, type InspectFlags } from '../../cli/base-commands/inspect-command.ts';
import { findNetwork } from '../../../shared/client/lookup.ts';

export class NetworkInspectCommand extends InspectCommand {
  static override summary = 'Show details of networks';
  static override usage = 'network inspect [FLAGS] NETWORK...';
  static override names = { '...': 'network' } as const;
  protected override readonly kind = 'network';

  protected override async inspect(
    { control }: Cluster,
    reference: string,
    flags: InspectFlags,
  ): Promise<void> {
    await this.show(flags, Network, await findNetwork(control, reference));
  }
}
