/** Replaces the names in a desired service with the IDs of stored or planned objects. */
import type { ReferenceKind } from '../../model/services/spec-references.ts';
import type { Network } from '../../wire/gen/objects.ts';
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { withResolved } from '../references.ts';
import { byLowerName, type Draft, isPlaceholder, nameOf, type Stored } from './draft.ts';
import type { Versions } from './plan/payloads.ts';

/** What services can refer to once the steps before them are done. */
export type PlannedObjects = {
  readonly networks: readonly Network[];
  readonly secrets: Versions;
  readonly configs: Versions;
};

/** Finds objects as `lookup.ts` does: by ID, by name, or by the beginning of an ID. */
function finderOf(objects: readonly Stored[], isCaseless: boolean) {
  const byId = new Map(objects.map((object) => [object.id, object]));
  const byName = byLowerName(objects);
  const byPrefix = new Map<string, readonly Stored[]>();
  return (reference: string): readonly Stored[] => {
    const named = byName.get(reference.toLowerCase());
    const isNamed = named !== undefined && (isCaseless || nameOf(named) === reference);
    const found = byId.get(reference) ?? (isNamed ? named : undefined);
    if (found !== undefined) return [found];
    return byPrefix.getOrInsertComputed(reference, () =>
      objects.filter(
        ({ id }) => reference !== '' && !isPlaceholder(id) && id.startsWith(reference),
      ),
    );
  };
}

export function resolverOf(
  draft: Draft,
  { networks, secrets, configs }: PlannedObjects,
): (spec: ServiceSpec) => ServiceSpec {
  const versions = { network: undefined, secret: secrets, config: configs };
  const finders = {
    network: finderOf(networks, false),
    secret: finderOf(draft.current.secrets, true),
    config: finderOf(draft.current.configs, true),
  };
  return (spec) =>
    withResolved(spec, (kind: ReferenceKind, reference: string) => {
      const version = versions[kind]?.get(reference);
      const found = version === undefined ? finders[kind](reference) : [version];
      const [only] = found;
      if (only !== undefined && found.length === 1) return { id: only.id, name: nameOf(only) };
      const why = only === undefined ? 'not found' : `is ambiguous (${found.length} matches found)`;
      const subject = { kind: 'service', name: spec.annotations.name } as const;
      draft.refuse('missing-reference', subject, `${kind} ${reference} ${why}`);
      // The plan is refused. Other checks still run, and must not report the missing ID again.
      return { id: reference, name: reference };
    });
}
