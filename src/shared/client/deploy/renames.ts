/** What removing a service, and restoring it, means for the services that depend on it (RLS30). */
import { isJob } from '../../model/checks/service-checks.ts';
import { needsOf } from '../../model/depends-on.ts';
import { isStopped } from '../../model/stopped.ts';
import { withTask } from '../../spec/edit.ts';
import type { Service } from '../../wire/gen/objects.ts';
import { type Draft, nameOf } from './draft.ts';
import type { Transition } from './order.ts';

const runningNeedsOf = ({ spec }: Service): string[] =>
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

/** @param pruned the removed services that could run beside their successors */
export function renameWarnings(
  transitions: readonly Transition[],
  pruned: readonly Service[],
): string[] {
  const created = createdNames(transitions);
  const switching = transitions.flatMap(({ before, after }) =>
    before && !isJob(after.spec) && runningNeedsOf(after).some((name) => created.has(name))
      ? before
      : [],
  );
  return pruned.map(nameOf).flatMap((name) => {
    const clients = switching.filter((each) => runningNeedsOf(each).includes(name)).map(nameOf);
    if (clients.length === 0) return [];
    return (
      `service ${name} is removed before its clients have switched, so requests from ${clients.join(', ')} fail meanwhile; ` +
      'if both may run at once, deploy without --prune first, and then with it'
    );
  });
}
