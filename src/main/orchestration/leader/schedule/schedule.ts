/** Starts the runs of scheduled jobs. */
import { leaderTimeOf } from '../clock.ts';
import { hostMs } from '../../../../shared/kit/env.ts';
import { isInFuture } from '../../../../shared/model/time.ts';
import { isJob } from '../../../../shared/model/checks/service-checks.ts';
import { dirtyTest } from '../../../../shared/model/services/dirty.ts';
import { awaitsFirstRun, scheduleOf } from '../../../../shared/model/services/schedule.ts';
import { hasEnded, isWanted } from '../../../../shared/model/states.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import { ScheduleError, type Times, timesOf } from '../../../../shared/spec/cron.ts';
import type { Controller, Leading, Reconciliation } from '../../../cluster/store/controller.ts';
import { findsNoNode } from '../services/core/tasks.ts';
import { readProgress } from '../services/progress.ts';
import { eachTask, type Part } from '../rows.ts';
import { type Last, nextRun, seenAt, seenMs, withFailure } from './run.ts';
import { isStopped } from '../../../../shared/model/stopped.ts';

const asksSame = (old: Service, service: Service): boolean =>
  old.spec === service.spec &&
  old.jobStatus === service.jobStatus &&
  old.updateStatus === service.updateStatus;

/** Task exits are batched for this long, because evaluating a run may read all of its tasks. */
const GATHER_MS = 1000;
/** How soon a job follows a clock that was set. */
const CLOCK_CHECK_MS = 60_000;

export function schedule(leading: Leading): Controller {
  /** IDs of the services with a schedule. */
  const scheduled = new Set<string>();
  return {
    name: 'schedule',
    get ignoresTasks() {
      return scheduled.size === 0;
    },
    onChanges(changes, enqueue) {
      for (const change of changes) {
        if (change.kind === 'service') {
          const { id, spec } = change.object;
          if (change.action === 'remove' || scheduleOf(spec) === undefined) scheduled.delete(id);
          else if (change.action !== 'update' || !asksSame(change.old, change.object)) {
            scheduled.add(id);
            enqueue(id);
          }
        } else if (scheduled.size > 0 && change.kind === 'task' && hasEnded(change.object)) {
          const { serviceId } = change.object;
          if (scheduled.has(serviceId)) enqueue(serviceId, leading.env.nowMs() + GATHER_MS);
        }
      }
    },
    reconcile: (serviceId) => reconcileJob(leading, serviceId),
  };
}

function* reconcileJob({ store, env, log }: Leading, serviceId: string): Reconciliation {
  const service = store.head((view) => view.services.get(serviceId));
  const times = service === undefined ? undefined : timesOfJob(service, log);
  if (service === undefined || times === undefined) return undefined;
  const last = yield* lastRun({ store }, service);
  // The service changed meanwhile, so start again.
  if (store.head((view) => view.services.get(serviceId)) !== service) return env.nowMs();
  const nowMs = hostMs(env);
  if (isInFuture(seenMs(service), nowMs)) {
    yield (tx) => tx.services.update(seenAt(service, nowMs));
    return env.nowMs();
  }
  const dueMs = times(seenMs(service));
  const isDue = dueMs !== undefined && dueMs <= nowMs;
  const { changed, notes } = isDue
    ? nextRun(service, last, dueMs, nowMs)
    : withFailure(service, last);
  for (const note of notes) log.warn({ service: service.spec.annotations.name }, note);
  if (isDue || notes.length > 0) yield (tx) => tx.services.update(changed);
  const nextMs = isDue ? times(nowMs) : dueMs;
  return nextMs && leaderTimeOf(env, Math.min(nextMs, nowMs + CLOCK_CHECK_MS));
}

function* lastRun(leading: Pick<Leading, 'store'>, service: Service): Part<Last> {
  if (awaitsFirstRun(service)) return { kind: 'open' };
  const { progress, outcome } = yield* readProgress(leading, service, ({ isBusy }) => isBusy);
  if (!progress.isBusy) return outcome;
  const isDirty = dirtyTest(service);
  let last: Last = outcome;
  yield* eachTask(leading, service, (row) => {
    if (!isWanted(row) || hasEnded(row)) return false;
    const isStuck = findsNoNode(row) && isDirty(row, undefined);
    last = isStuck ? { kind: 'stuck', err: row.err } : outcome;
    return !isStuck;
  });
  return last;
}

/** An invalid schedule can be stored by a manager that does not support schedules. */
function timesOfJob({ spec }: Service, log: Leading['log']): Times | undefined {
  const text = scheduleOf(spec);
  if (text === undefined || !isJob(spec) || isStopped(spec)) return undefined;
  try {
    return timesOf(text);
  } catch (error) {
    if (!(error instanceof ScheduleError)) throw error;
    log.warn({ service: spec.annotations.name }, `ignoring an invalid schedule: ${error.message}`);
    return undefined;
  }
}
