/** `skein config ls`. */
import type { Control } from '../../../shared/client/cluster.ts';
import type { nameFilters } from '../../cli/flags/filters.ts';
import { PayloadLsCommand } from '../../cli/base-commands/payload-command.ts';
import type { Config } from '../../../shared/wire/gen/objects.ts';

export class ConfigLsCommand extends PayloadLsCommand {
  static override summary = 'List configs';

  protected override async objects(
    control: Control,
    filters: ReturnType<typeof nameFilters>,
  ): Promise<readonly Config[]> {
    return (await control.ListConfigs({ filters })).configs;
  }
}
