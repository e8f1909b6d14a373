/** `skein service rm`. */
import { RemovalCommand } from '../../cli/base-commands/removal-command.ts';
import { findService } from '../../../shared/client/lookup.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { warnOn } from '../../cli/present/plan.ts';
import { warnOf } from '../../../shared/client/service-writes.ts';

export class ServiceRmCommand extends RemovalCommand {
  static override summary = 'Remove services and stop their tasks';
  static override usage = 'service rm [FLAGS] SERVICE...';
  static override examples = ['<%= config.bin %> <%= command.id %> web'];
  static override names = { '...': 'service' } as const;
  protected override readonly kind = 'service';

  protected override async remove(cluster: Cluster, reference: string): Promise<void> {
    const { id } = await findService(cluster.control, reference);
    await warnOf(cluster, { actions: [{ service: id, verb: 'remove' }] }, warnOn(this.terminal));
    await cluster.control.RemoveService({ serviceId: id });
  }
}
