/** Counts a service's tasks by their condition, and decides whether it is meant to run now. Pure. */
import { scheduleOf } from '../../../../shared/model/services/schedule.ts';
import { isServer } from '../../../../shared/model/services/servers.ts';
import {
  type TaskCondition,
  taskCondition,
} from '../../../../shared/model/tasks/task-condition.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import { downNodes } from '../../../orchestration/control/down-nodes.ts';
import { desiredAndCompleted } from '../../../orchestration/leader/services/core/counts.ts';
import { type Rules, rulesOf } from '../../../orchestration/leader/services/core/rules.ts';
import { slotOf } from '../../../orchestration/leader/services/core/survey.ts';
import { hasFinished, newestFirst } from '../../../orchestration/leader/services/core/tasks.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';

export type Census = Readonly<Record<TaskCondition, number>> & {
  readonly wanted: number;
  /** How many tasks should serve at this moment: fewer than `wanted` if some have done their work. */
  readonly due: number;
  readonly isIdle: boolean;
};

/** The slots whose task has completed, and is not restarted or waits for its restart delay. */
function restingSlots(rows: readonly TaskRow[], rules: Rules): number {
  if (!rows.some(({ state }) => state === TaskState.COMPLETE)) return 0;
  const present = rows.filter(({ desiredState }) => desiredState < TaskState.REMOVE);
  return [...Map.groupBy(present, (row) => slotOf(row, rules)).values()].filter((slot) => {
    const [last, before] = newestFirst(slot);
    if (last === undefined) return false;
    const isDelayed = last.desiredState === TaskState.READY && before?.state === TaskState.COMPLETE;
    return isDelayed || hasFinished(last);
  }).length;
}

export function censusOf(service: Service, view: View): Census {
  const rows = view.tasks.byService(service.id);
  const counts = { starting: 0, serving: 0, impaired: 0, unknown: 0, stopping: 0, ended: 0 };
  const nodeOf = downNodes(view);
  for (const row of rows) counts[taskCondition(row, nodeOf(row))] += 1;
  const rules = rulesOf(service);
  const { desiredTasks: wanted } = desiredAndCompleted(view, service, rows);
  if (rules.isJob || rules.isHalted) {
    const due = counts.starting + counts.serving + counts.impaired + counts.unknown;
    const isAboutToRun =
      !rules.isHalted &&
      scheduleOf(service.spec) === undefined &&
      !rows.some((row) => rules.isFresh(row, undefined));
    return { ...counts, wanted, due, isIdle: due === 0 && !isAboutToRun };
  }
  const mayRest = counts.serving < wanted && !isServer(service.spec);
  const due = Math.max(0, wanted - (mayRest ? restingSlots(rows, rules) : 0));
  const lacksNodes = rules.isGlobal && !rules.isStopped && wanted === 0;
  return { ...counts, wanted, due, isIdle: due === 0 && counts.serving === 0 && !lacksNodes };
}
