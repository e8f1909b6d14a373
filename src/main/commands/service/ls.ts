/** `skein service ls`. */
import { ClientCommand, listFlags } from '../../cli/base-commands/client-command.ts';
import { withCluster } from '../../cli/connection.ts';
import { filtersOf, nameFilters } from '../../cli/flags/filters.ts';
import { serviceColumns, serviceJson } from '../../cli/present/services.ts';
import { modeWord } from '../../../shared/client/text/service-text.ts';
import { serviceRows } from '../../../shared/client/lists.ts';

export class ServiceLsCommand extends ClientCommand {
  static override summary = 'List services';
  static override description = 'Filters: id, name, label, mode.';
  static override examples = [
    '<%= config.bin %> <%= command.id %>',
    '<%= config.bin %> <%= command.id %> --filter name=web --format json',
  ];
  static override flags = listFlags;

  async run(): Promise<void> {
    const { flags } = await this.parse(ServiceLsCommand);
    const filters = filtersOf(flags.filter, ['id', 'name', 'label', 'mode']);
    const modes = filters.get('mode');
    await withCluster(flags.socket, async (cluster) => {
      const { control } = cluster;
      const { services } = await control.ListServices({ filters: nameFilters(filters) });
      const shown = services.filter((service) => modes?.includes(modeWord(service)) ?? true);
      this.list(flags, {
        rows: await serviceRows(cluster, shown),
        id: ({ service }) => service.id,
        columns: serviceColumns,
        json: serviceJson,
      });
    });
  }
}
