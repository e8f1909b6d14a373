/** `skein config rm`. */
import { RemovalCommand } from '../../cli/base-commands/removal-command.ts';
import { findConfig } from '../../../shared/client/lookup.ts';
import { rollbackWarning } from '../../cli/service/rollback-warning.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';

export class ConfigRmCommand extends RemovalCommand {
  static override summary = 'Remove configs that no service uses';
  static override usage = 'config rm [FLAGS] CONFIG...';
  static override names = { '...': 'config' } as const;
  protected override readonly kind = 'config';

  protected override async remove({ control }: Cluster, reference: string): Promise<void> {
    const config = await findConfig(control, reference);
    await control.RemoveConfig({ configId: config.id });
    this.terminal.err(await rollbackWarning(control, 'config', config));
  }
}
