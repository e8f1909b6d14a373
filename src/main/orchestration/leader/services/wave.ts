/**
 * Begins the next batch (*wave*) of an update's slots. Where possible, its tasks are created
 * already assigned to nodes (SVC104).
 */
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import type { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { Enqueue } from '../../../cluster/store/controller.ts';
import type { Part } from '../rows.ts';
import { taskLabels } from './batch.ts';
import type { Ledger, SlotKey } from './core/ledger.ts';
import type { SlotPlan } from './core/plan-slot.ts';
import type { Fill } from './early-placement.ts';
import { type Asked, type Slots, SLOTS_AT_ONCE } from './slots.ts';

type Wave = { readonly begin: readonly SlotKey[]; readonly enqueue: Enqueue };

export function* beginWave(slots: Slots, service: Service, ledger: Ledger, wave: Wave): Part {
  const { begin, enqueue } = wave;
  const { due, dueFirst } = ledger;
  const serving = begin.filter((slot) => !dueFirst.has(slot));
  const asked = { mayBegin: true, othersServe: due.size - dueFirst.size > serving.length };
  ledger.beginWave(begin);
  yield* createPlaced(slots, service, wave, asked);
  // Record the new tasks in the update's state, and create tasks for the slots that `createPlaced`
  // did not fill.
  const current = slots.current(service);
  if (current !== undefined) yield* slots.reconcileAll(current, begin, enqueue, asked);
}

/**
 * If the plan's only step is to add a task beside the old one, returns that task's desired state.
 */
function additionOf({ isPair, steps }: SlotPlan): TaskState | undefined {
  const [step] = steps;
  return isPair && steps.length === 1 && step?.kind === 'create' ? step.desired : undefined;
}

/**
 * Creates the batch's new tasks with their nodes already assigned. Does nothing if any slot's plan
 * also stops a task, because that would change where the other tasks should go.
 */
function* createPlaced(
  slots: Slots,
  service: Service,
  { begin, enqueue }: Wave,
  asked: Asked,
): Part {
  const { early, leading, ports } = slots;
  if (!begin.every((slot) => typeof slot === 'number') || early?.accepts(service) !== true) return;
  const isCurrent = (): boolean => slots.current(service) !== undefined;
  const preview = slots.preview(service, enqueue, asked);
  let common: TaskState | undefined;
  for (const [at, slot] of begin.entries()) {
    if (at > 0 && at % SLOTS_AT_ONCE === 0) yield undefined;
    if (!isCurrent()) return;
    const addition = additionOf(preview(slot).plan);
    common ??= addition;
    if (addition === undefined || addition !== common) return;
  }
  if (common === undefined) return;
  const labelsOf: Fill['labelsOf'] = (slot) => {
    const { plan, succession, trial } = preview(slot);
    if (additionOf(plan) !== common) return undefined;
    return taskLabels(ports.labelsOf(service), succession, trial);
  };
  // Wait for earlier writes to commit: the scheduler sees only committed changes, and must know
  // which tasks were stopped.
  yield leading.store.settled();
  yield* early.place({ service, desired: () => common, isCurrent, enqueue, labelsOf }, begin);
}
