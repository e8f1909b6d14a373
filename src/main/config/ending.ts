/** Waits for the tasks of services that were removed. */
import { TaskState } from '../../shared/wire/gen/types.ts';
import { CommandError } from '../cli/command-error.ts';
import type { Control } from '../../shared/client/cluster.ts';
import { poll } from '../cli/up/processes.ts';

/** The leader tells the tasks of a removed service to end at once; it may be electing a successor. */
const END_TIMEOUT_MS = 30_000;

/** Resolves when none is meant to run: their networks can go then. */
export async function tasksHaveToEnd(
  control: Control,
  serviceIds: readonly string[],
): Promise<void> {
  if (serviceIds.length === 0) return;
  const isOver = await poll(
    async () => {
      const { tasks } = await control.ListTasks({ filters: { serviceIds } });
      return tasks.every(({ desiredState }) => desiredState > TaskState.RUNNING) || undefined;
    },
    { timeoutMs: END_TIMEOUT_MS },
  );
  if (isOver === undefined) {
    throw new CommandError('the tasks are not told to end yet; try again to remove what is left');
  }
}
