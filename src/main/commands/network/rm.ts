/** `skein network rm`. */
import { RemovalCommand } from '../../cli/base-commands/removal-command.ts';
import { findNetwork } from '../../../shared/client/lookup.ts';
import { rollbackWarning } from '../../cli/service/rollback-warning.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';

export class NetworkRmCommand extends RemovalCommand {
  static override summary = 'Remove networks that no service uses';
  static override usage = 'network rm [FLAGS] NETWORK...';
  static override names = { '...': 'network' } as const;
  protected override readonly kind = 'network';

  protected override async remove({ control }: Cluster, reference: string): Promise<void> {
    const network = await findNetwork(control, reference);
    await control.RemoveNetwork({ networkId: network.id });
    this.terminal.err(await rollbackWarning(control, 'network', network));
  }
}
