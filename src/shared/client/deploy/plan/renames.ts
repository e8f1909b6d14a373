/** What removing a service, and restoring it, means for the services that depend on it (RLS30). */
import { isJob } from '../../../model/checks/service-checks.ts';
import { hasComposeDefaults } from '../../../model/compose-defaults.ts';
import { needsOf } from '../../../model/depends-on.ts';
import { hasImpliedOrder } from '../../../model/services/routed-updates.ts';
import { isStopped } from '../../../model/stopped.ts';
import { withTask } from '../../../spec/edit.ts';
import type { Service } from '../../../wire/gen/objects.ts';
import { UpdateConfigUpdateOrder, UpdateStatusUpdateState } from '../../../wire/gen/types.ts';
import { type Draft, nameOf } from '../draft.ts';
import type { Transition } from '../order.ts';

const runningNeedsOf = ({ spec }: Pick<Service, 'spec'>): string[] =>
  needsOf(spec.annotations.labels).flatMap(({ name, condition }) =>
    condition === 'completed' ? [] : name,
  );

const createdNames = (transitions: readonly Transition[]): ReadonlySet<string> =>
  new Set(transitions.flatMap(({ role, after }) => (role === 'created' ? nameOf(after) : [])));

/**
 * For a rollback. A service that is created again may get another address, and a client such as nginx resolves a name
 * only once. A changed client is forced too, because its task from before the release may still run.
 */
export function withRestartedClients(
  { current }: Draft,
  transitions: readonly Transition[],
): readonly Transition[] {
  const created = createdNames(transitions);
  return transitions.map((transition) => {
    const { role, before, after } = transition;
    if (before === undefined || role === 'removed' || role === 'other') return transition;
    const isIdle =
      isJob(after.spec) || isStopped(after.spec) || current.idle?.includes(after.id) === true;
    if (isIdle || !runningNeedsOf(after).some((name) => created.has(name))) return transition;
    const spec = withTask(after.spec, { forceUpdate: before.spec.task.forceUpdate + 1 });
    return { role: 'updated', before, after: { ...after, spec } };
  });
}

const mayRunTwice = ({ spec }: Service): boolean =>
  hasComposeDefaults(spec.annotations) &&
  (spec.update?.order !== UpdateConfigUpdateOrder.STOP_FIRST || hasImpliedOrder(spec));

/** What the tasks need that are to be replaced, by this plan or by an update that has already begun. */
function outgoingNeeds({ role, before }: Transition): string[] {
  if (before === undefined || role === 'removed' || isJob(before.spec)) return [];
  if (role === 'updated') return runningNeedsOf(before);
  const { previousSpec: spec, updateStatus } = before;
  const isSwitching = updateStatus?.state === UpdateStatusUpdateState.UPDATING;
  return spec && isSwitching ? runningNeedsOf({ spec }) : [];
}

/**
 * The names of the pruned services that keep serving until their clients have switched.
 *
 * @param pruned the removed services whose data, ports and routes no other takes over
 */
export function retiredNames(
  transitions: readonly Transition[],
  pruned: readonly Service[],
): string[] {
  const needed = new Set(transitions.flatMap(outgoingNeeds));
  const candidates = new Map(pruned.filter(mayRunTwice).map((each) => [nameOf(each), each]));
  const retired: string[] = [];
  // A set's iterator also visits the entries that are added meanwhile.
  for (const name of needed) {
    const service = candidates.get(name);
    if (service === undefined) continue;
    retired.push(name);
    for (const next of runningNeedsOf(service)) needed.add(next);
  }
  return retired;
}
