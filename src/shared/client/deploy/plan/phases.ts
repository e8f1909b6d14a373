/** Decides what a deploy stores before its switch, so that a job or a new dependency that fails leaves the old release in force (RLS9, RLS31). */
import { conflictingKeys, requestedPorts } from '../../../model/checks/conflict-checks.ts';
import { routeConflict, usesProxyPorts } from '../../../model/checks/route-checks.ts';
import { isJob } from '../../../model/checks/service-checks.ts';
import { hasComposeDefaults } from '../../../model/compose-defaults.ts';
import { needsOf } from '../../../model/depends-on.ts';
import { earlierWriters } from '../warnings/data-change.ts';
import { nameOf } from '../draft.ts';
import type { Jobs } from './jobs.ts';
import { isChanging, type Move, type Transition } from '../order.ts';
import { holdersOf } from './ports.ts';
import type { Phase, Plan } from '../steps.ts';

const namesOf = (some: Iterable<Transition>): string[] =>
  Array.from(some, ({ after }) => nameOf(after));

/** For each service, the others that give up a port, a route or their data for it. */
function giversAmong(transitions: readonly Transition[]): (taker: Transition) => Transition[] {
  const giving = transitions.filter(({ role }) => role === 'updated' || role === 'removed');
  const removed = giving.filter(({ role }) => role === 'removed');
  const holders = holdersOf(giving, ({ before }) => before);
  return (taker) => {
    if (!isChanging(taker)) return [];
    const { spec } = taker.after;
    const writers = new Set(earlierWriters([taker, ...removed]).map(({ old }) => old));
    return [
      ...requestedPorts(spec).flatMap(conflictingKeys).flatMap(holders),
      ...(usesProxyPorts(spec) ? giving : []).filter(
        ({ before }) => before !== undefined && routeConflict(spec, before.spec) !== undefined,
      ),
      ...removed.filter(({ after }) => writers.has(after)),
    ].filter((giver) => giver !== taker);
  };
}

/**
 * A job has the same phase as the new services that it depends on, because the leader starts it after them. It comes
 * a phase after an updated one, whose old task would meet the condition.
 *
 * @param transitions each after those that it depends on
 * @param idle the IDs of the services without a running task
 */
function phasesOf(
  transitions: readonly Transition[],
  jobs: Jobs,
  idle: ReadonlySet<string>,
): readonly Phase[] {
  const awaited = new Set(
    transitions.filter((each) => jobs.runs(each) && jobs.isAwaited(each.after)),
  );
  if (awaited.size === 0) return [];
  const byName = new Map(transitions.map((each) => [nameOf(each.after).toLowerCase(), each]));
  const neededBy = ({ after }: Transition): Transition[] =>
    needsOf(after.spec.annotations.labels).flatMap(
      ({ name }) => byName.get(name.toLowerCase()) ?? [],
    );
  const giversOf = giversAmong(transitions);
  // A set's iterator also visits the entries that are added meanwhile.
  const required = new Set(awaited);
  for (const each of required) for (const needed of neededBy(each)) required.add(needed);

  const depths = new Map<Transition, number>();
  const depthAfter = (needed: Transition): number =>
    (depths.get(needed) ?? 0) + Number(awaited.has(needed) || needed.role === 'updated');
  const levels: Set<Transition>[] = [new Set()];
  const early = new Set<Transition>();
  for (const each of transitions) {
    const depth = Math.max(0, ...neededBy(each).map(depthAfter));
    depths.set(each, depth);
    // A job may need a database that it does not declare.
    const isMissing = (): boolean =>
      depth === 0 &&
      !isJob(each.after.spec) &&
      (each.role === 'created' || idle.has(each.after.id)) &&
      neededBy(each).every((needed) => early.has(needed) || !isChanging(needed)) &&
      giversOf(each).length === 0;
    if (awaited.has(each) || (isChanging(each) && (required.has(each) || isMissing()))) {
      early.add(each);
      (levels[depth] ??= new Set()).add(each);
    }
  }
  return Object.values(levels).map((level) => {
    const awaits = namesOf(level.intersection(required));
    const own = namesOf(level.intersection(awaited));
    for (const each of level) for (const giver of giversOf(each)) level.add(giver);
    return { services: namesOf(level), awaits, jobs: own };
  });
}

const needs = ({ after }: Transition): string[] =>
  needsOf(after.spec.annotations.labels).map(({ name }) => name);

/**
 * The new services on which running ones begin to depend, unless they need another change of the switch.
 *
 * @param transitions each after those that it depends on
 */
function newDependencies(
  transitions: readonly Transition[],
  earlier: readonly Phase[],
  idle: ReadonlySet<string>,
): readonly Phase[] {
  const wanted = new Set<string>();
  for (const each of transitions.toReversed()) {
    const { role, after } = each;
    const isClient =
      role === 'updated' && !idle.has(after.id) && hasComposeDefaults(after.spec.annotations);
    if (isClient || wanted.has(nameOf(after))) for (const name of needs(each)) wanted.add(name);
  }
  const pending = new Set(namesOf(transitions.filter(isChanging))).difference(
    new Set(earlier.flatMap(({ services }) => services)),
  );
  const giversOf = giversAmong(transitions);
  const services: string[] = [];
  for (const each of transitions) {
    const name = nameOf(each.after);
    if (each.role !== 'created' || !wanted.has(name) || isJob(each.after.spec)) continue;
    if (earlier.some(({ awaits }) => awaits.includes(name))) continue;
    if (needs(each).some((needed) => pending.has(needed)) || giversOf(each).length > 0) continue;
    pending.delete(name);
    services.push(name);
  }
  return services.length === 0 ? [] : [{ services, awaits: services, jobs: [], areNew: true }];
}

export function runsOf(
  transitions: readonly Transition[],
  moves: readonly Move[],
  jobs: Jobs,
  { idle, isRollback }: { readonly idle: ReadonlySet<string>; readonly isRollback: boolean },
): Pick<Plan, 'jobs' | 'phases'> {
  const names = namesOf(transitions.filter((each) => jobs.runs(each)));
  const applied = moves.flatMap(({ what, transition }) => (what === 'apply' ? transition : []));
  const ordered = [...new Set([...applied, ...transitions])];
  const ofJobs = phasesOf(ordered, jobs, idle);
  const phases = isRollback ? ofJobs : [...ofJobs, ...newDependencies(ordered, ofJobs, idle)];
  return { ...(names.length > 0 && { jobs: names }), ...(phases.length > 0 && { phases }) };
}

/** The plan with the steps of these services. Other objects are created and changed, but not removed. */
export const partOf = (plan: Plan, names: ReadonlySet<string>): Plan => ({
  ...plan,
  steps: plan.steps.filter((step) =>
    'kind' in step && step.kind === 'service' ? names.has(step.name) : step.op !== 'remove',
  ),
  services: plan.services.filter(({ name }) => names.has(name)),
});

/** The plan without the steps of these services. */
export const withoutStepsOf = (plan: Plan, names: ReadonlySet<string>): Plan => ({
  ...plan,
  steps: plan.steps.filter(
    (step) => !('kind' in step && step.kind === 'service' && names.has(step.name)),
  ),
});
