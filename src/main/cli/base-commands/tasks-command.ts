/** What commands that list tasks have in common. */
import { realEnv } from '../../env.ts';
import type { ListFlags } from './client-command.ts';
import { ProjectCommand } from './project-command.ts';
import type { Control } from '../../../shared/client/cluster.ts';
import { taskColumns, taskJson } from '../present/tasks.ts';
import { listTaskIds, listTasks, type TaskRow } from '../../../shared/client/lists.ts';
import { withoutHistory } from '../../../shared/client/task-order.ts';
import type { FilterWords } from '../flags/filters.ts';
import { taskHints } from '../present/diagnoses.ts';
import { taskQueryOf } from '../flags/task-filters.ts';

type Selection = {
  readonly filters: FilterWords;
  readonly serviceIds?: readonly string[];
  /** Also tasks that are no longer meant to run. */
  readonly all: boolean;
  /** Leaves most ended tasks out of the table in a terminal. */
  readonly isBrief?: boolean;
};

export abstract class TasksCommand extends ProjectCommand {
  protected override readonly scope: 'cluster' | 'later' = 'cluster';

  /** Gives what it shows; nothing where ids were enough. */
  protected async showTasks(
    control: Control,
    flags: ListFlags,
    { filters, isBrief = false, ...selection }: Selection,
  ): Promise<readonly TaskRow[]> {
    const query = { ...(await taskQueryOf(control, filters)), ...selection };
    if (flags.quiet) {
      const ids = await listTaskIds(control, query);
      this.terminal.out(ids.map((id) => `${id}\n`).join(''));
      return [];
    }
    const all = await listTasks(control, query);
    const isPlain = !flags['no-trunc'] && flags.format === 'table';
    const rows =
      isBrief && isPlain && this.terminal.columns !== undefined ? withoutHistory(all) : all;
    this.list(flags, {
      rows,
      id: ({ task }) => task.id,
      columns: taskColumns(realEnv.nowMs(), rows),
      json: taskJson,
    });
    if (rows.length < all.length)
      this.terminal.err(
        `Showing ${rows.length} of ${all.length} tasks; --no-trunc lists the earlier ones too\n`,
      );
    this.terminal.err(taskHints(rows));
    return rows;
  }
}
