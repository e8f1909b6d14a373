/** `skein secret ls`. */
import type { Control } from '../../../shared/client/cluster.ts';
import type { nameFilters } from '../../cli/flags/filters.ts';
import { PayloadLsCommand } from '../../cli/base-commands/payload-command.ts';
import type { Secret } from '../../../shared/wire/gen/objects.ts';

export class SecretLsCommand extends PayloadLsCommand {
  static override summary = 'List secrets';
  protected override readonly hasDrivers = true;

  protected override async objects(
    control: Control,
    filters: ReturnType<typeof nameFilters>,
  ): Promise<readonly Secret[]> {
    return (await control.ListSecrets({ filters })).secrets;
  }
}
