/** `skein secret inspect`. */
import { Secret } from '../../../shared/wire/gen/objects.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { InspectCommand, type InspectFlags } from '../../cli/base-commands/inspect-command.ts';
import { findSecret } from '../../../shared/client/lookup.ts';

export class SecretInspectCommand extends InspectCommand {
  static override summary = 'Show details of secrets, without their values';
  static override usage = 'secret inspect [FLAGS] SECRET...';
  static override names = { '...': 'secret' } as const;
  protected override readonly kind = 'secret';

  protected override async inspect(
    { control }: Cluster,
    reference: string,
    flags: InspectFlags,
  ): Promise<void> {
    await this.show(flags, Secret, await findSecret(control, reference));
  }
}
