/** `skein stack ls`. */
import { ClientCommand, listFlags } from '../../cli/base-commands/client-command.ts';
import { withCluster } from '../../cli/connection.ts';
import { filtersOf } from '../../cli/flags/filters.ts';
import { stackState } from '../../cli/present/conditions.ts';
import { serviceConditions } from '../../../shared/client/service-conditions.ts';
import { stackOf } from '../../../shared/stack/labels.ts';
import { byAlphabet } from '../../../shared/kit/alphabet.ts';

export class StackLsCommand extends ClientCommand {
  static override summary = 'List stacks';
  static override description = 'Filters: name.';
  static override flags = listFlags;

  async run(): Promise<void> {
    const { flags } = await this.parse(StackLsCommand);
    const names = filtersOf(flags.filter, ['name']).get('name');
    await withCluster(flags.socket, async (cluster) => {
      const [{ services }, conditions] = await Promise.all([
        cluster.control.ListServices({}),
        serviceConditions(cluster),
      ]);
      const rows = [...Map.groupBy(services, stackOf)]
        .flatMap(([name, own]) =>
          name === undefined
            ? []
            : {
                name,
                services: own.length,
                ...stackState(own.map(({ id }) => conditions?.get(id))),
              },
        )
        .filter(({ name }) => names?.some((word) => name.startsWith(word)) ?? true)
        .toSorted((a, b) => byAlphabet(a.name, b.name));
      this.list(flags, {
        rows,
        id: ({ name }) => name,
        columns: () => [
          { title: 'name', cell: ({ name }) => name },
          { title: 'services', cell: ({ services: count }) => String(count) },
          { title: 'state', cell: ({ text }) => text, wraps: 'in column' },
        ],
        json: ({ name, services: count, state }) => ({ name, services: count, state }),
      });
    });
  }
}
