/** `skein alert rm`. */
import { removeAlert } from '../../../shared/client/monitoring/alerts.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { RemovalCommand } from '../../cli/base-commands/removal-command.ts';

export class AlertRmCommand extends RemovalCommand {
  static override summary = 'Remove alerts';
  static override usage = 'alert rm [FLAGS] ALERT...';
  protected override readonly kind = 'alert';

  protected override remove(cluster: Cluster, reference: string): Promise<void> {
    return removeAlert(cluster, reference);
  }
}
