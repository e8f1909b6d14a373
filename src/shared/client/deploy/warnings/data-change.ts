/** What a plan's services mean for their data: the change to check, and the removals that come first (OWN5). */
import { isLocalVolume } from '../../../model/data/volumes.ts';
import { PlannedChange } from '../../../wire/gen/consequences.ts';
import type { Service } from '../../../wire/gen/objects.ts';
import { versionOf } from '../../consequences/facts.ts';
import { alsoWrittenBy, newlyWritten } from '../../consequences/second-writer.ts';
import { type Draft, nameOf } from '../draft.ts';
import { isChanging, type Transition } from '../order.ts';

const withRole = (transitions: readonly Transition[], wanted: Transition['role']): Service[] =>
  transitions.flatMap(({ role, after }) => (role === wanted ? after : []));

export const changeOf = (draft: Draft, transitions: readonly Transition[]): PlannedChange =>
  PlannedChange.create({
    specs: transitions.filter(isChanging).map(({ after }) => after.spec),
    actions: withRole(transitions, 'removed').map(({ id }) => ({ service: id, verb: 'remove' })),
    deploy: {
      stack: draft.desired.owner.value,
      kept: (draft.prunes ? [] : draft.owned(withRole(transitions, 'other')))
        .map(nameOf)
        .filter((name) => !draft.skips.has(name)),
      modes: draft.desired.volumes,
    },
  });

/** The pruned services whose data another takes over. `awaitsTasks` is set if some of it is not in a local volume. */
export function earlierWriters(
  transitions: readonly Transition[],
): { readonly old: Service; readonly awaitsTasks: boolean }[] {
  const taken = transitions
    .filter(isChanging)
    .flatMap(({ before, after }) =>
      newlyWritten(before && versionOf(before.spec, before), versionOf(after.spec, before)),
    );
  return withRole(transitions, 'removed').flatMap((old) => {
    const uses = alsoWrittenBy(versionOf(old.spec, old), taken);
    return uses.length === 0
      ? []
      : { old, awaitsTasks: uses.some(({ mount }) => mount && !isLocalVolume(mount)) };
  });
}
