/** Compares the tasks of a cluster before and after a takeover. */
import type { Task } from '../../../shared/wire/gen/objects.ts';
import { BRIEF } from '../../../shared/rpc/brief.ts';
import type { Control } from '../../../shared/client/cluster.ts';
import { slotName } from '../../../shared/client/task-order.ts';
import { isRunningReplica, stoppedTasks, type Workload } from './core/stopped-tasks.ts';

const SHOWN_MAX = 10;

export async function workloadOf(control: Control): Promise<Workload> {
  // Services first: a service that changes between the two calls then counts as changed.
  const { services } = await control.ListServices({});
  const { tasks } = await control.ListTasks({}, { metadata: BRIEF });
  return { services, tasks };
}

/** The first few names, and the number of the others. */
export function someOf(names: readonly string[]): string {
  const more = names.length > SHOWN_MAX ? ` and ${names.length - SHOWN_MAX} more` : '';
  return `${names.slice(0, SHOWN_MAX).join(', ')}${more}`;
}

const withReason = (task: Task): string =>
  task.status.err === '' ? slotName(task) : `${slotName(task)} (${task.status.err})`;

export type Outcome = {
  readonly summary: string;
  /** Present when tasks stopped that should have kept running. */
  readonly failure: string | undefined;
};

export async function outcomeOf(control: Control, before: Workload): Promise<Outcome> {
  // Tasks first: a task that a client's update has stopped is then never seen without that update.
  const { tasks } = await control.ListTasks({}, { metadata: BRIEF });
  const { services } = await control.ListServices({});
  const running = new Set(tasks.filter(isRunningReplica).map(({ id }) => id));
  const ran = before.tasks.filter(isRunningReplica);
  const ended = ran.filter(({ id }) => !running.has(id)).map(slotName);
  const kept = `${ran.length - ended.length} of ${ran.length} tasks are still running`;
  const stopped = stoppedTasks(before, { services, tasks }).map(withReason);
  return {
    summary: ended.length === 0 ? `${kept}.` : `${kept}; stopped: ${someOf(ended)}.`,
    failure: stopped.length === 0 ? undefined : someOf(stopped),
  };
}
