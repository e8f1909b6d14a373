/** `skein secret rm`. */
import { RemovalCommand } from '../../cli/base-commands/removal-command.ts';
import { findSecret } from '../../../shared/client/lookup.ts';
import { rollbackWarning } from '../../cli/service/rollback-warning.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';

export class SecretRmCommand extends RemovalCommand {
  static override summary = 'Remove secrets that no service uses';
  static override usage = 'secret rm [FLAGS] SECRET...';
  static override names = { '...': 'secret' } as const;
  protected override readonly kind = 'secret';

  protected override async remove({ control }: Cluster, reference: string): Promise<void> {
    const secret = await findSecret(control, reference);
    await control.RemoveSecret({ secretId: secret.id });
    this.terminal.err(await rollbackWarning(control, 'secret', secret));
  }
}
