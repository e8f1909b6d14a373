/** Fails a successful release whose changed services begin to crash or turn unhealthy soon after its deploy (RLS93, RLS35). */
import { isSuccessful } from '../../../shared/client/deploy/releases.ts';
import { isJob } from '../../../shared/model/checks/service-checks.ts';
import { hasComposeDefaults } from '../../../shared/model/compose-defaults.ts';
import { dependsOn } from '../../../shared/model/depends-on.ts';
import { hasHealthCheck, HEALTH_DEFAULTS } from '../../../shared/model/readiness.ts';
import { jobTest } from '../../../shared/model/services/releases.ts';
import { isRun } from '../../../shared/model/services/runs.ts';
import { stopGraceOf } from '../../../shared/model/services/service-defaults.ts';
import {
  EXITED_WAITING_LABEL,
  taskCause,
  wasInterrupted,
} from '../../../shared/model/tasks/task-cause.ts';
import { isServing } from '../../../shared/model/tasks/task-condition.ts';
import { durationMs, millisOf } from '../../../shared/model/time.ts';
import { containerOf } from '../../../shared/spec/edit.ts';
import { stackOf } from '../../../shared/stack/labels.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';
import type { StoredCheck } from '../../../shared/wire/gen/releases.ts';
import { TaskState } from '../../../shared/wire/gen/types.ts';
import type { Leading, Write } from '../../cluster/store/controller.ts';
import type { TaskRow, View } from '../../cluster/store/view.ts';
import { endMsOf } from './blame.ts';
import { changedByOthers } from './checks.ts';
import { liveLock } from './locks.ts';
import { servicesOf } from './snapshot.ts';
import { CHECK, RELEASE, releaseKey, releasesOf, stackKey } from './stored.ts';

/** A service that has run this long after a deploy was not broken by it. */
const SETTLED_MS = 120_000;
/** Crashes must continue for longer than it takes to notice that a dependency's node is down. */
const LOOP_MS = 30_000;
/** How long after a first crash the next ones are waited for. */
const REPEAT_MS = 180_000;
/** The longest wait for a slow health check. The leader undoes no release that is an hour overdue. */
const VERDICT_MAX_MS = 1_800_000;

const nameOf = ({ spec }: Service): string => spec.annotations.name;

const currentTasks = (view: View, { id, specVersion }: Service): TaskRow[] =>
  view.tasks.byService(id).filter((row) => row.specVersion === (specVersion?.index ?? -1));

const crashesOf = (view: View, service: Service): TaskRow[] =>
  currentTasks(view, service).filter(
    (row) =>
      row.state === TaskState.FAILED &&
      !wasInterrupted(row) &&
      row.label(EXITED_WAITING_LABEL) === undefined,
  );

/** The check that is kept after the stack's newest release has succeeded. */
export function watchedCheck(view: View, stack: string) {
  const open = CHECK.get(view, stackKey(stack));
  const stored = open && RELEASE.get(view, releaseKey(open));
  return open?.hasPassed === true && stored?.release.outcome === 'succeeded'
    ? { open, stored, endMs: endMsOf(view, stored.release) }
    : undefined;
}

/** The changed services with Compose's defaults that were not failing before. */
const watchedServices = (view: View, { check }: StoredCheck): Service[] =>
  check.changed
    .filter((name) => !check.failing.includes(name))
    .flatMap((name) => view.services.byName(name) ?? [])
    .filter(({ spec }) => hasComposeDefaults(spec.annotations) && !isJob(spec));

export const needsWatch = (view: View, open: StoredCheck): boolean =>
  watchedServices(view, open).length > 0 &&
  releasesOf(view, open.stack).some(
    ({ release }) => release.number < open.number && isSuccessful(release),
  );

/** Infinity if it is down, and 0 if it was not meant to run when the deploy ended. */
function upSinceMs(view: View, service: Service, endMs: number): number {
  const tasks = view.tasks.byService(service.id);
  const isIdle =
    millisOf(service.meta.updatedAt) <= endMs &&
    tasks.every((row) => row.state > TaskState.RUNNING && row.appliedAtMs <= endMs);
  if (isIdle) return 0;
  return tasks
    .filter((row) => isServing(row, view.nodes.get(row.nodeId)))
    .reduce((ms, row) => Math.min(ms, row.appliedAtMs), Infinity);
}

/** Dependencies are often not declared, so the other services of its stack and its networks count too. */
function mayNeed(service: Service, other: Service, { stack, check }: StoredCheck): boolean {
  if (isJob(other.spec) || isRun(other.spec.annotations)) return false;
  if (dependsOn(service, other)) return true;
  if (dependsOn(other, service) || check.failing.includes(nameOf(other))) return false;
  const networks = new Set(service.spec.task.networks.map(({ target }) => target));
  return (
    stackOf(other) === stack || other.spec.task.networks.some(({ target }) => networks.has(target))
  );
}

/** How long after a fault begins its task is reported as unhealthy. The leader does not know an image's own check. */
function verdictDelay({ spec }: Service): { minMs: number; maxMs: number } {
  const check = containerOf(spec).healthcheck;
  const intervalMs = durationMs(check?.interval) || HEALTH_DEFAULTS.intervalMs;
  const timeoutMs = durationMs(check?.timeout) || HEALTH_DEFAULTS.timeoutMs;
  const retries = (check?.retries ?? 0) || HEALTH_DEFAULTS.retries;
  const stopMs = durationMs(stopGraceOf(spec.task));
  return {
    minMs: hasHealthCheck(spec) ? (retries - 1) * intervalMs : 0,
    maxMs: Math.min(retries * (intervalMs + timeoutMs) + stopMs, VERDICT_MAX_MS),
  };
}

/** The latest time at which the first of these tasks to turn unhealthy began to fail; Infinity if none did so in time. */
function unhealthySinceMs(service: Service, rows: readonly TaskRow[], endMs: number): number {
  const { minMs, maxMs } = verdictDelay(service);
  return rows
    .filter(
      (row) => taskCause(row) === 'unhealthy' && row.appliedAtMs <= endMs + SETTLED_MS + maxMs,
    )
    .reduce((ms, row) => Math.min(ms, row.appliedAtMs - minMs), Infinity);
}

/** For each slot, when its tasks have crashed although all that they may need was up. */
function ownCrashes(view: View, open: StoredCheck, endMs: number) {
  const crashed = watchedServices(view, open).filter((each) =>
    crashesOf(view, each).some(({ appliedAtMs }) => appliedAtMs > endMs),
  );
  if (crashed.length === 0) return [];
  const isMigration = jobTest(servicesOf(view, open.stack).map(({ spec }) => spec));
  const others = [...view.services.all()].filter(
    ({ id, spec }) => !isMigration(spec) && !crashed.some((each) => each.id === id),
  );
  return crashed.flatMap((service) => {
    const upMs = others
      .filter((other) => mayNeed(service, other, open))
      .reduce((ms, other) => Math.max(ms, upSinceMs(view, other, endMs)), 0);
    const rows = crashesOf(view, service).filter((row) =>
      upMs > endMs ? row.createdAtMs > upMs : row.appliedAtMs > endMs,
    );
    const slots = Map.groupBy(rows, ({ slot, nodeId }) => slot || nodeId);
    return Array.from(slots.values(), (ofSlot) => ({
      name: nameOf(service),
      times: ofSlot.map(({ appliedAtMs }) => appliedAtMs),
      unhealthyMs: unhealthySinceMs(service, ofSlot, endMs),
    }));
  });
}

/** A restore or revert changes no spec, but its data may be the cause of the crashes. */
export type RestoreTest = (view: View, stack: string, sinceMs: number) => boolean;

export class CrashWatch {
  /** By stack. A fast loop soon removes its first task from the history. */
  readonly #firstCrashMs = new Map<string, number>();
  readonly #env: Leading['env'];
  readonly #isRestoredSince: RestoreTest;
  readonly #ledSinceMs: number;

  constructor(env: Leading['env'], isRestoredSince: RestoreTest) {
    this.#env = env;
    this.#isRestoredSince = isRestoredSince;
    this.#ledSinceMs = env.nowMs();
  }

  /** The write that is due, if any. A failure takes two, because a release may fill a raft entry. */
  next(view: View, stack: string): Write | undefined {
    const watched = watchedCheck(view, stack);
    if (watched === undefined) return undefined;
    const { open, stored, endMs } = watched;
    const { newId } = this.#env;
    const nowMs = this.#env.nowMs();
    const slots = ownCrashes(view, open, endMs);
    const knownMs = this.#firstCrashMs.get(stack) ?? 0;
    const firstMs = slots
      .flatMap(({ times }) => [...times, knownMs > endMs ? knownMs : Infinity])
      .reduce((a, b) => Math.min(a, b), Infinity);
    this.#firstCrashMs.set(stack, firstMs);
    const settledMs = endMs + SETTLED_MS;
    const isSuperseded =
      slots.length > 0 &&
      (changedByOthers(view, open).length > 0 || this.#isRestoredSince(view, stack, endMs));
    const awaitsLoop = firstMs <= settledMs && nowMs <= firstMs + REPEAT_MS;
    const awaitsHealth =
      slots.some(({ unhealthyMs }) => unhealthyMs < Infinity) ||
      watchedServices(view, open).some((each) => nowMs <= settledMs + verdictDelay(each).maxMs);
    if (isSuperseded || !(awaitsLoop || awaitsHealth)) {
      this.#firstCrashMs.delete(stack);
      return (tx) => CHECK.remove(tx, stackKey(stack));
    }
    const failed = slots.find(
      ({ times, unhealthyMs }) =>
        nowMs >= unhealthyMs + LOOP_MS ||
        (awaitsLoop && times.length > 1 && times.some((ms) => ms >= firstMs + LOOP_MS)),
    );
    if (failed === undefined || nowMs < this.#ledSinceMs + LOOP_MS || liveLock(view, stack, nowMs))
      return undefined;
    if (open.check.failures.length === 0) {
      const check = { ...open.check, failures: [{ service: failed.name, cause: 'tasks' }] };
      return (tx) => CHECK.put(tx, newId, { ...open, check }, stackKey(stack));
    }
    const error =
      failed.unhealthyMs < Infinity
        ? `a task of service ${failed.name} turned unhealthy after the deploy`
        : `the tasks of service ${failed.name} kept failing after the deploy`;
    const release = { ...stored.release, outcome: 'failed', error };
    return (tx) =>
      RELEASE.put(tx, newId, { ...stored, release, unattended: true }, releaseKey(release));
  }
}
