/** `skein stack rm`. */
import { RemovalCommand } from '../../cli/removal-command.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { removeStack } from '../../../shared/client/deploy/remove.ts';
import { warnOn } from '../../cli/present/plan.ts';
import { lockOptions } from '../../cli/stack-release.ts';

export class StackRmCommand extends RemovalCommand {
  static override summary = 'Remove stacks with their services, networks, secrets and configs';
  static override description =
    'Named volumes stay on the nodes, as do anonymous volumes with the data of a Compose service. Other anonymous volumes are deleted, and so are the releases.';
  static override usage = 'stack rm [FLAGS] STACK...';
  static override examples = ['<%= config.bin %> <%= command.id %> shop'];
  protected override readonly kind = 'stack';

  protected override async remove(cluster: Cluster, reference: string): Promise<void> {
    await removeStack(cluster, reference, {
      ...lockOptions(this.terminal),
      onWarnings: warnOn(this.terminal),
    });
  }
}
