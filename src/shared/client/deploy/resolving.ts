/** Replaces the names in a desired service with the IDs of stored or planned objects. */
import { type ReferenceKind, specReferences } from '../../model/services/spec-references.ts';
import type { Network } from '../../wire/gen/objects.ts';
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { missingNetworkAdvice, withResolved } from '../references.ts';
import { byLowerName, type Draft, nameOf, type Stored } from './draft.ts';
import { currentVersions, usedAmong } from './external-versions.ts';
import type { Versions } from './plan/payloads.ts';
import type { PayloadKind } from './steps.ts';
import { isVersionOf } from './versions.ts';

/** What services can refer to once the steps before them are done. */
export type PlannedObjects = {
  readonly networks: readonly Network[];
  readonly secrets: Versions;
  readonly configs: Versions;
};

/** Finds an object by its name or full ID. A short name can be the beginning of another stack's ID (MNG270). */
function finderOf(objects: readonly Stored[], isCaseless: boolean) {
  const byId = new Map(objects.map((object) => [object.id, object]));
  const byName = byLowerName(objects);
  return (reference: string): readonly Stored[] => {
    const named = byName.get(reference.toLowerCase());
    const isNamed = named !== undefined && (isCaseless || nameOf(named) === reference);
    const found = byId.get(reference) ?? (isNamed ? named : undefined);
    return found === undefined ? [] : [found];
  };
}

/** A deployer may only keep what its service has of another stack. Empty if the name has no versions. */
function externalVersions(
  draft: Draft,
  kind: PayloadKind,
  name: string,
  service: string,
): readonly Stored[] {
  const { isRestricted, supersededIds, services, [`${kind}s` as const]: objects } = draft.current;
  const foreign = objects.filter((each) => !draft.owns(each) && isVersionOf(each, name));
  const stored = services.find((each) => nameOf(each) === service);
  const [kept] = isRestricted ? usedAmong(kind, foreign, specReferences(stored?.spec)) : [];
  if (kept === undefined) return currentVersions(kind, name, objects, services);
  const warning = `service ${service} keeps a superseded version of the external ${kind} ${name}; deploy once as an admin to take the current one`;
  if (supersededIds?.includes(kept.id) && !draft.warnings.includes(warning))
    draft.warnings.push(warning);
  return [kept];
}

/** @param isRollback the specs name exact versions */
export function resolverOf(
  draft: Draft,
  { networks, secrets, configs }: PlannedObjects,
  isRollback: boolean,
): (spec: ServiceSpec) => ServiceSpec {
  const versions = { network: undefined, secret: secrets, config: configs };
  const finders = {
    network: finderOf(networks, false),
    secret: finderOf(draft.current.secrets, true),
    config: finderOf(draft.current.configs, true),
  };
  const find = (kind: ReferenceKind, reference: string, service: string): readonly Stored[] => {
    const version = versions[kind]?.get(reference);
    if (version !== undefined) return [version];
    const external =
      kind === 'network' || isRollback ? [] : externalVersions(draft, kind, reference, service);
    return external.length > 0 ? external : finders[kind](reference);
  };
  return (spec) =>
    withResolved(spec, (kind: ReferenceKind, reference: string) => {
      const found = find(kind, reference, spec.annotations.name);
      const [only] = found;
      if (only !== undefined && found.length === 1) return { id: only.id, name: nameOf(only) };
      const advice = kind === 'network' && !isRollback ? missingNetworkAdvice(reference) : '';
      const why =
        only === undefined ? `not found${advice}` : `is ambiguous (${found.length} matches found)`;
      const subject = { kind: 'service', name: spec.annotations.name } as const;
      draft.refuse('missing-reference', subject, `${kind} ${reference} ${why}`);
      // The plan is refused. Other checks still run, and must not report the missing ID again.
      return { id: reference, name: reference };
    });
}
