/** A move whose task cannot start on the new node goes back (VMOV12). */
import { hasEnded, isWanted } from '../../../../shared/model/states.ts';
import { millisOf } from '../../../../shared/model/time.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import {
  type MovedService,
  type VolumeOperation,
  VolumeOperationCause,
  VolumeOperationKind,
  type VolumeOutcome,
  VolumeStorage,
} from '../../../../shared/wire/gen/volume_records.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import { startOperation, whyImmovable } from '../../../workloads/volumes/moves/begin.ts';
import {
  byId,
  membersOf,
  slotsOfAll,
  type Volume,
} from '../../../workloads/volumes/moves/groups.ts';
import { afterFailure, stranded } from '../../../workloads/volumes/moves/transitions.ts';
import { isVolumeLost } from '../../../workloads/volumes/moves/wishes.ts';
import { volumeRecords } from '../../../workloads/volumes/stored.ts';
import { lastReportMs, newestFirst } from '../services/core/tasks.ts';
import { POLL_MS } from './choose.ts';
import { type Action, after, type Context, NOTHING } from './context.ts';
import { missingVolumeOf, wasInterrupted } from '../../../../shared/model/tasks/task-cause.ts';
import { isServing, taskCondition } from '../../../../shared/model/tasks/task-condition.ts';

const { MOVE } = VolumeOperationKind;

/** A task that has run this long has started. */
const STARTED_MS = 5000;
/** A task may exit at first because another one that has moved is not up yet. */
const EXITS_MAX = 3;
/** After this long, a single exit or an unplaced task fails the trial. */
const PATIENCE_MS = 60_000;
/** A task that has neither started nor failed by then stays where it is. */
const TRIAL_MS = 10 * 60_000;

const versionOf = ({ specVersion }: Service): number => specVersion?.index ?? 0;

/** The services that must start after this move. One that does not run before it says nothing about the target. */
export function servicesOnTrial(view: View, operation: VolumeOperation): readonly MovedService[] {
  const { id, kind, cause, undoes } = operation;
  // Constraints that caused a move exclude its source.
  if (kind !== MOVE || undoes !== undefined || cause === VolumeOperationCause.CONSTRAINTS)
    return [];
  const members = membersOf(view, id);
  // The last attempt may have stopped the tasks a moment ago.
  const isRetry = members.some(({ value }) => (value.outcome?.failedNodeIds.length ?? 0) > 0);
  // A task that waits for its health check counts, unless its slot keeps failing on that node.
  const runs = (row: TaskRow, _at: number, rows: readonly TaskRow[]): boolean =>
    isWanted(row) &&
    (isRetry ||
      isServing(row, undefined) ||
      (row.state === TaskState.STARTING &&
        !rows.some(({ nodeId, state }) => nodeId === row.nodeId && state === TaskState.FAILED)));
  const services = slotsOfAll(view, members)
    .filter(({ service }) => service.spec.mode?.case === 'replicated')
    .filter(({ service, slot }) => view.tasks.bySlot(service.id, slot).some(runs))
    .map(({ service }) => service);
  return [...new Set(services)].map((each) => ({ id: each.id, specVersion: versionOf(each) }));
}

type Verdict = 'started' | 'open' | { readonly error: string };

/** @param rows the tasks of one slot, the newest first */
function verdictOf(rows: readonly TaskRow[], sinceMs: number, nowMs: number): Verdict {
  const current = rows.find((row) => isWanted(row) && !hasEnded(row));
  // A paused task has proved nothing, and is no reason to move back either.
  const condition = current && taskCondition(current, undefined);
  if (condition === 'impaired') return 'open';
  if (current !== undefined && condition === 'serving')
    return nowMs - lastReportMs(current) >= STARTED_MS ? 'started' : 'open';
  const failures = rows.filter(
    (row) =>
      (row.state === TaskState.FAILED || row.state === TaskState.REJECTED) &&
      !wasInterrupted(row) &&
      lastReportMs(row) >= sinceMs &&
      missingVolumeOf(row.err) === undefined,
  );
  const [last] = failures;
  const isLate = nowMs - sinceMs >= PATIENCE_MS;
  if (last === undefined) {
    // An interrupted task has proved nothing, and its replacement may not exist yet.
    if (current === undefined) return rows[0] && wasInterrupted(rows[0]) ? 'open' : 'started';
    const isUnplaced = isLate && current.nodeId === '' && current.err !== '';
    return isUnplaced ? { error: current.err } : 'open';
  }
  // The task after a single exit may only be slow to become healthy.
  const isStarting = current?.state === TaskState.STARTING;
  const isFinal =
    last.state === TaskState.REJECTED || failures.length >= EXITS_MAX || (isLate && !isStarting);
  return isFinal ? { error: last.err } : 'open';
}

function goBack(
  context: Context,
  members: readonly Volume[],
  { value: { home, trial } }: Volume,
  outcome: VolumeOutcome,
): Action {
  const { view, env, log } = context;
  const { failedNodeIds = [], unfitNodeIds = [] } = trial ?? {};
  const nodeId = home?.nodeId ?? '';
  // Another attempt on this node would be another outage.
  const unfit = outcome.cause === VolumeOperationCause.USER ? [] : [...unfitNodeIds, nodeId];
  const attempt = { ...outcome, unfitNodeIds: unfit };
  const undoes = afterFailure(attempt, outcome.error, [...failedNodeIds, nodeId]);
  const problem = whyImmovable(view, members, trial?.from?.nodeId === home?.nodeId);
  return {
    write: (tx) => {
      const volumes = members.map(({ value }) => value.name);
      log.warn({ volumes, reason: outcome.error }, 'a task cannot start after a move');
      // It is a whole move, because the task or another one may have written on the new node.
      if (problem === undefined)
        startOperation(tx, env, members, ({ value }) => ({
          kind: MOVE,
          target: trial?.from,
          storage: value.trial?.storage ?? VolumeStorage.UNCHANGED,
          undoes,
        }));
      else {
        const end = { trial: undefined, outcome: stranded(undoes, problem, env.nowMs()) };
        for (const { id, value } of members) volumeRecords.update(tx, id, { ...value, ...end });
      }
    },
  };
}

/** Of the volumes that have moved together, the one with the lowest id acts for all. */
export function watchTrial(context: Context, volume: Volume): Action {
  const { view, env } = context;
  const { trial, outcome, home } = volume.value;
  if (trial === undefined) return NOTHING;
  const members = volumeRecords
    .all(view)
    .filter(({ value }) => value.trial && value.outcome?.operationId === outcome?.operationId)
    .toSorted(byId);
  if (members[0]?.id !== volume.id) return after(context, POLL_MS);
  const sinceMs = millisOf(outcome?.at);
  const verdicts = slotsOfAll(view, members)
    .filter(({ service }) =>
      trial.services.some(
        (each) => each.id === service.id && each.specVersion === versionOf(service),
      ),
    )
    .map(({ service, slot }) => ({
      service: service.spec.annotations.name,
      verdict: verdictOf(newestFirst(view.tasks.bySlot(service.id, slot)), sinceMs, env.nowMs()),
    }));
  const isOver =
    env.nowMs() - sinceMs >= TRIAL_MS || members.some(({ value }) => isVolumeLost(view, value));
  if (isOver || outcome === undefined || verdicts.every(({ verdict }) => verdict === 'started')) {
    return {
      write: (tx) => {
        for (const { id, value } of members)
          volumeRecords.update(tx, id, { ...value, trial: undefined });
      },
    };
  }
  for (const { service, verdict } of verdicts) {
    if (typeof verdict === 'string') continue;
    const error = `service ${service} cannot start on node ${home?.hostname ?? ''}: ${verdict.error}`;
    return goBack(context, members, volume, { ...outcome, error });
  }
  return after(context, POLL_MS);
}
