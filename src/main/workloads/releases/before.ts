/** What was already wrong with a stack when a release began (RLS17, RLS18), and what had finished (RLS170). */
import { jobTest } from '../../../shared/model/services/releases.ts';
import { runsToEnd } from '../../../shared/model/services/run-outcome.ts';
import { isServer } from '../../../shared/model/services/servers.ts';
import { isStopped } from '../../../shared/model/stopped.ts';
import { recoveryMs } from '../../../shared/model/tasks/outlive.ts';
import { wasInterrupted } from '../../../shared/model/tasks/task-cause.ts';
import { isServing, taskCondition } from '../../../shared/model/tasks/task-condition.ts';
import { millisOf } from '../../../shared/model/time.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';
import type { Release, ReleaseSpecs, StoredRelease } from '../../../shared/wire/gen/releases.ts';
import type { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { TaskState } from '../../../shared/wire/gen/types.ts';
import type { TaskRow, View } from '../../cluster/store/view.ts';
import { currentSpecs, serviceDigests, servicesOf, specsOf } from './snapshot.ts';
import { releasesOf } from './stored.ts';

function isFailing(view: View, { id, specVersion }: Service, nowMs: number): boolean {
  const tasks = view.tasks.byService(id);
  const failures = tasks
    .filter((task) => task.specVersion === (specVersion?.index ?? -1))
    .filter(({ state }) => state === TaskState.FAILED || state === TaskState.REJECTED);
  const crashes = failures
    .filter((task) => task.state === TaskState.FAILED && !wasInterrupted(task))
    .toSorted((a, b) => b.appliedAtMs - a.appliedAtMs);
  const bySlot = Map.groupBy(crashes, ({ slot, nodeId }) => slot || nodeId);
  const isInLoop = ({ slot, nodeId, appliedAtMs }: TaskRow): boolean => {
    const [last, earlier] = bySlot.get(slot || nodeId) ?? [];
    if (last === undefined || earlier === undefined) return false;
    return nowMs - appliedAtMs < recoveryMs(last.appliedAtMs - last.createdAtMs);
  };
  const works = (task: TaskRow): boolean =>
    isServing(task, view.nodes.get(task.nodeId)) && !isInLoop(task);
  const lacksNode = (task: TaskRow): boolean => {
    const condition = taskCondition(task, view.nodes.get(task.nodeId));
    const isRefused = task.state === TaskState.PENDING && task.err !== '';
    return condition === 'unknown' || (condition === 'starting' && isRefused);
  };
  return !tasks.some(works) && (failures.length > 0 || tasks.some(lacksNode));
}

/** The names of the services that have no working task, because their tasks fail or have no node. */
export function failingServices(view: View, { stack, time }: Release): string[] {
  const services = servicesOf(view, stack);
  const isJob = jobTest(services.map(({ spec }) => spec));
  return services
    .filter((service) => !isJob(service.spec) && isFailing(view, service, millisOf(time)))
    .map(({ spec }) => spec.annotations.name);
}

/** Failed tasks do not count, because a version that has failed since does not make the earlier one due again. */
function hasFinished(view: View, { id, spec }: Service): boolean {
  if (!runsToEnd(spec) || isServer(spec)) return false;
  const started = view.tasks
    .byService(id)
    .filter(({ state }) => state >= TaskState.STARTING && state <= TaskState.SHUTDOWN)
    .toSorted((a, b) => b.createdAtMs - a.createdAtMs);
  const bySlot = Map.groupBy(started, ({ slot, nodeId }) => slot || nodeId);
  return bySlot.size > 0 && bySlot.values().every(([last]) => last?.state === TaskState.COMPLETE);
}

/** The names of the services that are no jobs, and have done their work. */
export function finishedServices(view: View, stack: string): string[] {
  const services = servicesOf(view, stack);
  const isJob = jobTest(services.map(({ spec }) => spec));
  return services
    .filter((service) => !isJob(service.spec) && hasFinished(view, service))
    .map(({ spec }) => spec.annotations.name);
}

/** A rollback that a user asked for is never undone, and nor is a release whose servers may have changed the data. */
const isSound = ({ release, blameless, stays }: StoredRelease): boolean =>
  release.outcome === 'succeeded' || release.restores > 0 || blameless || stays;

const specNamed = ({ services }: ReleaseSpecs, name: string): ServiceSpec | undefined =>
  services.find(({ annotations }) => annotations.name === name);

export type ReturnPoint = {
  readonly specs: ReleaseSpecs;
  /** The services that are still as an earlier failed release has left them. */
  readonly inherited: readonly string[];
};

/** The stack's specs without the changes of failed releases that have stayed. Changes by other commands are kept. */
export function returnPoint(view: View, { stack, number }: Release): ReturnPoint {
  const current = currentSpecs(view, stack);
  const earlier = releasesOf(view, stack).filter(
    ({ release }) => release.number < number && release.restorable && !release.undone,
  );
  const sound = earlier.find(isSound);
  const stayed = sound === undefined ? [] : earlier.slice(0, earlier.indexOf(sound));
  if (sound === undefined || !stayed.some(({ release }) => release.outcome === 'failed'))
    return { specs: current, inherited: [] };
  const good = specsOf(sound);
  const digestsOf = (spec?: ServiceSpec) => (spec ? serviceDigests(view, spec) : []);
  const restored = new Map<string, ServiceSpec | undefined>();
  for (const stored of stayed.toReversed()) {
    const failed = specsOf(stored);
    for (const name of stored.release.changed) {
      const [now, then] = [specNamed(current, name), specNamed(good, name)];
      const [scaled, unscaled] = digestsOf(now);
      const [failedScaled, failedUnscaled] = digestsOf(specNamed(failed, name));
      if (unscaled !== failedUnscaled || unscaled === digestsOf(then)[1]) continue;
      if (now !== undefined && isStopped(now)) continue;
      restored.set(name, then && scaled !== failedScaled ? { ...then, mode: now?.mode } : then);
    }
  }
  if (restored.size === 0) return { specs: current, inherited: [] };
  const services = [
    ...current.services.filter(({ annotations }) => !restored.has(annotations.name)),
    ...restored.values().filter((spec) => spec !== undefined),
  ];
  const networks = new Map(
    [...good.networks, ...current.networks].map((spec) => [spec.annotations.name, spec]),
  );
  return { specs: { services, networks: [...networks.values()] }, inherited: [...restored.keys()] };
}
