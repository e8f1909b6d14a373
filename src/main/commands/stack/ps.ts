/** `skein stack ps`. */
import { stackArgument } from '../../cli/flags/arguments.ts';
import { listFlags } from '../../cli/base-commands/client-command.ts';
import { withCluster } from '../../cli/connection.ts';
import { filtersOf } from '../../cli/flags/filters.ts';
import { projectFlags } from '../../cli/project.ts';
import { stackServices } from '../../../shared/client/stacks.ts';
import { TASK_FILTERS } from '../../cli/flags/task-filters.ts';
import { TasksCommand } from '../../cli/base-commands/tasks-command.ts';
import { pausedMigrations } from '../../../shared/client/diagnosis/diagnose-update.ts';
import { updateNote } from '../../cli/present/diagnoses.ts';

export class StackPsCommand extends TasksCommand {
  static override summary = 'List the tasks of a stack';
  static override description =
    'In a terminal, the table has the current tasks and the latest failure of each replica. With --no-trunc, ' +
    `--filter or --format, or in a pipe, earlier tasks are listed too. Filters: ${TASK_FILTERS.join(', ')}.`;
  static override examples = ['<%= config.bin %> <%= command.id %> shop'];
  static override args = { stack: stackArgument };
  static override flags = { ...listFlags, ...projectFlags };
  protected override readonly scope = 'later';

  async run(): Promise<void> {
    const { args, flags } = await this.parse(StackPsCommand);
    const filters = filtersOf(flags.filter, TASK_FILTERS);
    const { stack, socket } = await this.selectListedStack(flags, args.stack);
    await withCluster(socket, async ({ control }) => {
      const services = await stackServices(control, stack);
      const serviceIds = services.map(({ id }) => id);
      await this.showTasks(control, flags, {
        filters,
        serviceIds,
        all: true,
        isBrief: flags.filter.length === 0,
      });
      const migrations = await pausedMigrations(control, services);
      for (const service of services)
        this.terminal.err(updateNote(service, migrations.has(service.id)));
    });
  }
}
