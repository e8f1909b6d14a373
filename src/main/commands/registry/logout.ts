/** `skein registry logout`. */
import type { Cluster } from '../../../shared/client/cluster.ts';
import { logoutRegistry } from '../../../shared/client/registries.ts';
import { RemovalCommand } from '../../cli/base-commands/removal-command.ts';

export class RegistryLogoutCommand extends RemovalCommand {
  static override summary = "Remove the cluster's credentials for registries";
  static override usage = 'registry logout [FLAGS] HOST...';
  protected override readonly kind = 'registry';

  protected override remove(cluster: Cluster, reference: string): Promise<void> {
    return logoutRegistry(cluster, reference);
  }
}
