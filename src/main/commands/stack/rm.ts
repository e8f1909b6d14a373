/** `skein stack rm`. */
import { RemovalCommand } from '../../cli/removal-command.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { removeStack } from '../../../shared/client/deploy/remove.ts';

export class StackRmCommand extends RemovalCommand {
  static override summary = 'Remove stacks: their services, tasks, networks, secrets and configs';
  static override description = 'Volumes stay on the nodes, with what is in them.';
  static override usage = 'stack rm [FLAGS] STACK...';
  protected override readonly kind = 'stack';

  protected override remove(cluster: Cluster, reference: string): Promise<void> {
    return removeStack(cluster, reference);
  }
}
