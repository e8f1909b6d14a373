/** How many tasks a service should have, and how many of a job's have completed. */
import { RunSlots } from '../../../../../shared/model/services/run-outcome.ts';
import { isWanted } from '../../../../../shared/model/states.ts';
import { wasInterrupted } from '../../../../../shared/model/tasks/task-cause.ts';
import type { Service } from '../../../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../../../shared/wire/gen/types.ts';
import type { TaskRow, View } from '../../../../cluster/store/view.ts';
import type { SlotKey } from './ledger.ts';
import { restartOf } from './restart.ts';
import { type Rules, rulesOf } from './rules.ts';
import { gateOf } from './survey.ts';
import { endedByItself, newestFirst } from './tasks.ts';

export function desiredAndCompleted(
  view: View,
  service: Service | undefined,
  tasks: readonly TaskRow[],
): { readonly desiredTasks: number; readonly completedTasks: number } {
  const mode = service?.spec.mode;
  if (service === undefined || mode === undefined) return { desiredTasks: 0, completedTasks: 0 };
  if (mode.case === 'replicated') {
    return { desiredTasks: asNumber(mode.value.replicas), completedTasks: 0 };
  }
  const rules = rulesOf(service);
  const present = tasks.filter(
    (task) =>
      task.desiredState < TaskState.REMOVE && (!rules.isJob || rules.isFresh(task, undefined)),
  );
  const slots = new RunSlots(service.spec);
  if (rules.isJob) for (const task of present) slots.add(task, true);
  const { completed } = slots;
  const completedTasks = completed.size;
  if (mode.case === 'replicatedJob') {
    return { desiredTasks: asNumber(mode.value.maxConcurrent), completedTasks };
  }
  return {
    desiredTasks: wantedNodes(view, present, rules).difference(completed).size,
    completedTasks,
  };
}

/**
 * The nodes where a global service should have a task. A node still counts if its task has ended
 * and is not restarted.
 */
function wantedNodes(view: View, tasks: readonly TaskRow[], rules: Rules): ReadonlySet<SlotKey> {
  const isOpen = ({ nodeId }: TaskRow): boolean => gateOf(view.nodes.get(nodeId), rules) === 'open';
  const counting = tasks.filter(
    (task) => isWanted(task) || ((endedByItself(task) || wasInterrupted(task)) && isOpen(task)),
  );
  const nodes = new Set(counting.map(({ nodeId }) => nodeId));
  if (!rules.isJob) return nodes;
  // A job's task that has failed permanently still counts after its node is drained or lost.
  for (const [nodeId, rows] of Map.groupBy(tasks, (task) => task.nodeId))
    if (!restartOf(newestFirst(rows), rules).again) nodes.add(nodeId);
  return nodes;
}

/** Clamps a count to a safe integer; no cluster has that many tasks. */
function asNumber(amount: bigint): number {
  return Number(amount < Number.MAX_SAFE_INTEGER ? amount : Number.MAX_SAFE_INTEGER);
}
