/** Reads whether a service's tasks have started or completed, yielding between batches of tasks. */
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import type { Leading } from '../../../cluster/store/controller.ts';
import { failureOf, type Outcome, Progress } from './core/progress.ts';
import { rulesOf } from './core/rules.ts';
import { eachTask, type Part, rowsOf } from '../rows.ts';

/** How many slots are read before yielding to the event loop. */
const SLOTS_AT_ONCE = 200;

/**
 * Scans a service's tasks for its progress and outcome.
 *
 * @param isEnough returns true to end the scan early
 * @param ignores returns true for a task that does not count
 */
export function* readProgress(
  leading: Pick<Leading, 'store'>,
  service: Service,
  isEnough: (progress: Progress) => boolean,
  ignores?: (view: View, row: TaskRow) => boolean,
): Part<{ readonly progress: Progress; readonly outcome: Outcome }> {
  const rules = rulesOf(service);
  const progress = new Progress(service, rules);
  yield* eachTask(leading, service, (row, view) => {
    if (ignores?.(view, row) !== true) progress.meet(row, view.nodes.get(row.nodeId));
    return isEnough(progress);
  });
  const failures: string[] = [];
  if (progress.isBusy || isEnough(progress)) return { progress, outcome: { kind: 'open' } };
  for (const [at, slot] of progress.unsure.entries()) {
    const failure = leading.store.head((view) => {
      const nodeOf = (row: TaskRow) => view.nodes.get(row.nodeId);
      return failureOf(rowsOf(view, service.id, slot), rules, nodeOf);
    });
    if (failure === undefined) break;
    failures.push(failure);
    if (at % SLOTS_AT_ONCE === SLOTS_AT_ONCE - 1) yield undefined;
  }
  return { progress, outcome: progress.outcome(failures) };
}
