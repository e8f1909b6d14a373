/** `skein config inspect`. */
import { Config } from '../../../shared/wire/gen/objects.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { InspectCommand, type InspectFlags } from '../../cli/base-commands/inspect-command.ts';
import { findConfig } from '../../../shared/client/lookup.ts';

export class ConfigInspectCommand extends InspectCommand {
  static override summary = 'Show details of configs';
  static override usage = 'config inspect [FLAGS] CONFIG...';
  static override names = { '...': 'config' } as const;
  protected override readonly kind = 'config';

  protected override async inspect(
    { control }: Cluster,
    reference: string,
    flags: InspectFlags,
  ): Promise<void> {
    await this.show(flags, Config, await findConfig(control, reference));
  }
}
