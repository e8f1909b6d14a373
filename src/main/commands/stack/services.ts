/** `skein stack services`. */
import { stackArgument } from '../../cli/flags/arguments.ts';
import { listFlags } from '../../cli/base-commands/client-command.ts';
import { withCluster } from '../../cli/connection.ts';
import { filtersOf } from '../../cli/flags/filters.ts';
import { serviceColumns, serviceJson } from '../../cli/present/services.ts';
import { serviceRows } from '../../../shared/client/lists.ts';
import { projectFlags } from '../../cli/project.ts';
import { ProjectCommand } from '../../cli/base-commands/project-command.ts';
import { stackServices } from '../../../shared/client/stacks.ts';

export class StackServicesCommand extends ProjectCommand {
  static override summary = 'List the services of a stack';
  static override description = 'Filters: id, name.';
  static override examples = ['<%= config.bin %> <%= command.id %> shop'];
  static override args = { stack: stackArgument };
  static override flags = { ...listFlags, ...projectFlags };

  async run(): Promise<void> {
    const { args, flags } = await this.parse(StackServicesCommand);
    const filters = filtersOf(flags.filter, ['id', 'name']);
    const fits = (key: string, text: string): boolean =>
      filters.get(key)?.some((word) => text.startsWith(word)) ?? true;
    const { stack, socket } = await this.selectListedStack(flags, args.stack);
    await withCluster(socket, async (cluster) => {
      const services = (await stackServices(cluster.control, stack)).filter(
        ({ id, spec }) => fits('id', id) && fits('name', spec.annotations.name),
      );
      this.list(flags, {
        rows: await serviceRows(cluster, services),
        id: ({ service }) => service.id,
        columns: serviceColumns,
        json: serviceJson,
      });
    });
  }
}
