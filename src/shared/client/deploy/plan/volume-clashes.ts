/** Keeps a stack from taking another stack's volume, or changing its settings, by a clash of names (OWN1, OWN2). */
import { deepEqual } from '../../../kit/deep-equal.ts';
import { millisOf } from '../../../model/time.ts';
import type { Service } from '../../../wire/gen/objects.ts';
import type { Draft } from '../draft.ts';
import { type Declared, declaredIn, namesWithSettings } from '../volume-owners.ts';

const createdMs = ({ meta }: Service): number => millisOf(meta.createdAt);

/** Refuses the volumes of other stacks. Returns the other stack for each name whose settings are not this stack's. */
export function checkVolumeOwners(draft: Draft): ReadonlyMap<string, string> {
  const { desired, current } = draft;
  const stack = desired.owner.value;
  const stored = current.services
    .toSorted((a, b) => createdMs(a) - createdMs(b))
    .flatMap(({ id, spec }) => declaredIn(spec, id));
  const byName = Map.groupBy(stored, ({ name }) => name);
  const bySource = Map.groupBy(stored, ({ source }) => source);
  const ownerOf = (name: string): string | undefined => {
    const stacks = (byName.get(name) ?? bySource.get(name) ?? []).map((each) => each.stack);
    const creator = current.volumeOwners?.get(name);
    return stacks.length === 0 ? creator : (stacks.find((each) => each === creator) ?? stacks[0]);
  };
  const wanted = desired.services.flatMap((spec) => declaredIn(spec));
  for (const { name, driverOptions } of new Map(wanted.map((each) => [each.name, each])).values()) {
    const mounts = byName.get(name) ?? [];
    const others = mounts.filter((each) => each.stack !== stack);
    // Equal options name the same storage, such as an NFS share, whatever the volume is called.
    const isSameStorage = (other: Declared): boolean =>
      Object.keys(driverOptions).length > 0 && deepEqual(other.driverOptions, driverOptions);
    if (others.length > 0 && others.every(isSameStorage)) continue;
    const owner = ownerOf(name) ?? stack;
    if (others.length > 0 && others.length < mounts.length) {
      const names = [...new Set(others.map((each) => each.stack))].join(', ');
      draft.warnings.push(
        `volume ${name} is shared with stack ${names}, and belongs to stack ${owner}. If that is intended, ` +
          'declare it with "external: true" in every other stack; otherwise give it another name there',
      );
    } else if (owner !== stack) {
      draft.refuseThat(
        'name-taken',
        { kind: 'volume', name },
        `belongs to stack ${owner}; give this volume another name, or declare it with ` +
          `"external: true" and "name: ${name}" to use that stack's data`,
      );
    }
  }
  return new Map(
    namesWithSettings(desired).flatMap((name) => {
      const owner = ownerOf(name) ?? stack;
      return owner === stack ? [] : [[name, owner]];
    }),
  );
}
