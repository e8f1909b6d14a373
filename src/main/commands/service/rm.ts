/** `skein service rm`. */
import { RemovalCommand } from '../../cli/removal-command.ts';
import { findService } from '../../../shared/client/lookup.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { dataWarnings } from '../../../shared/client/deploy/data-warnings.ts';
import { warningsOf } from '../../cli/present/plan.ts';

export class ServiceRmCommand extends RemovalCommand {
  static override summary = 'Remove services and stop their tasks';
  static override usage = 'service rm [FLAGS] SERVICE...';
  static override examples = ['<%= config.bin %> <%= command.id %> web'];
  protected override readonly kind = 'service';

  protected override async remove(cluster: Cluster, reference: string): Promise<void> {
    const { id, spec } = await findService(cluster.control, reference);
    this.terminal.err(warningsOf(await dataWarnings(cluster, [spec], 'remove')));
    await cluster.control.RemoveService({ serviceId: id });
  }
}
