/** `skein task ls`: tasks of all services. */
import { Flags } from '@oclif/core';
import { listFlags } from '../../cli/base-commands/client-command.ts';
import { withCluster } from '../../cli/connection.ts';
import { filtersOf } from '../../cli/flags/filters.ts';
import { findService } from '../../../shared/client/lookup.ts';
import { TASK_FILTERS } from '../../cli/flags/task-filters.ts';
import { TasksCommand } from '../../cli/base-commands/tasks-command.ts';

const KEYS = [...TASK_FILTERS, 'service'];

export class TaskLsCommand extends TasksCommand {
  static override summary = 'List tasks';
  static override description = `Tasks that have been shut down are listed only with --all. Filters: ${KEYS.join(', ')}.`;
  static override examples = ['<%= config.bin %> <%= command.id %> --all --filter service=web'];
  static override names = { '--filter': 'filter' } as const;
  static override flags = {
    ...listFlags,
    all: Flags.boolean({ char: 'a', description: 'Include tasks that have been shut down' }),
  };

  async run(): Promise<void> {
    const { flags } = await this.parse(TaskLsCommand);
    const filters = filtersOf(flags.filter, KEYS);
    await withCluster(flags.socket, async ({ control }) => {
      const services = await Promise.all(
        (filters.get('service') ?? []).map((word) => findService(control, word)),
      );
      const serviceIds = services.map(({ id }) => id);
      await this.showTasks(control, flags, { filters, serviceIds, all: flags.all });
    });
  }
}
