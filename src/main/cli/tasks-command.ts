/** What commands that list tasks have in common. */
import { realEnv } from '../env.ts';
import { ClientCommand, type ListFlags } from './client-command.ts';
import type { Control } from '../../shared/client/cluster.ts';
import { taskColumns, taskJson, type TaskRow } from './present/tasks.ts';
import { listTaskIds, listTasks, type TaskQuery } from './task-list.ts';

export abstract class TasksCommand extends ClientCommand {
  /** Gives what it shows; nothing where ids were enough. */
  protected async showTasks(
    control: Control,
    flags: ListFlags,
    query: TaskQuery,
  ): Promise<readonly TaskRow[]> {
    if (flags.quiet) {
      const ids = await listTaskIds(control, query);
      this.terminal.out(ids.map((id) => `${id}\n`).join(''));
      return [];
    }
    const rows = await listTasks(control, query);
    this.list(flags, {
      rows,
      id: ({ task }) => task.id,
      columns: taskColumns(realEnv.nowMs()),
      json: taskJson,
    });
    return rows;
  }
}
