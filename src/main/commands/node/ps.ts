/** `skein node ps`: the tasks of nodes. */
import { Flags } from '@oclif/core';
import { listFlags } from '../../cli/base-commands/client-command.ts';
import { withCluster } from '../../cli/connection.ts';
import { filtersOf } from '../../cli/flags/filters.ts';
import { findNodeOrSelf } from '../../../shared/client/lookup.ts';
import { TASK_FILTERS } from '../../cli/flags/task-filters.ts';
import { TasksCommand } from '../../cli/base-commands/tasks-command.ts';

const KEYS = TASK_FILTERS.filter((key) => key !== 'node');

export class NodePsCommand extends TasksCommand {
  static override summary = 'List the tasks on nodes';
  static override description = `Without NODE, lists the tasks on the manager at --socket. Filters: ${KEYS.join(', ')}.`;
  static override usage = 'node ps [FLAGS] [NODE...]';
  static override strict = false;
  static override flags = {
    ...listFlags,
    all: Flags.boolean({
      char: 'a',
      description: 'Include tasks that have been shut down (default: true)',
      default: true,
      allowNo: true,
    }),
  };

  async run(): Promise<void> {
    const { argv, flags } = await this.parse(NodePsCommand);
    const words = argv.length === 0 ? ['self'] : argv.map(String);
    await withCluster(flags.socket, async (cluster) => {
      const nodes = await Promise.all(words.map((word) => findNodeOrSelf(cluster, word)));
      const filters = new Map(filtersOf(flags.filter, KEYS));
      filters.set(
        'node',
        nodes.map(({ id }) => id),
      );
      await this.showTasks(cluster.control, flags, { filters, all: flags.all });
    });
  }
}
