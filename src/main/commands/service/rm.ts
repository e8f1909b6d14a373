/** `skein service rm`. */
import { RemovalCommand } from '../../cli/base-commands/removal-command.ts';
import { findService } from '../../../shared/client/lookup.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { checkChange } from '../../../shared/client/consequences/check.ts';
import { yesFlag } from '../../cli/confirm.ts';
import { reviewOn } from '../../cli/service/consent.ts';

export class ServiceRmCommand extends RemovalCommand {
  static override summary = 'Remove services and stop their tasks';
  static override usage = 'service rm [FLAGS] SERVICE...';
  static override examples = ['<%= config.bin %> <%= command.id %> web'];
  static override names = { '...': 'service' } as const;
  static override flags = yesFlag;
  protected override readonly kind = 'service';

  protected override async remove(
    cluster: Cluster,
    reference: string,
    yes: boolean,
  ): Promise<void> {
    const { id, spec } = await findService(cluster.control, reference);
    const found = await checkChange(cluster, { actions: [{ service: id, verb: 'remove' }] });
    const review = reviewOn(this.terminal, { yes }, `remove service ${spec.annotations.name}`);
    // The command gives up the service's own data, but not the protection of its routes.
    await review(found.map((each) => ({ ...each, dangerous: each.code === 'unprotected' })));
    await cluster.control.RemoveService({ serviceId: id });
  }
}
