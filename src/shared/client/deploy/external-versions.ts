/** Which version of a secret or config a stack means by an external name (MNG99, MNG100). */
import { isJob } from '../../model/checks/service-checks.ts';
import { migrationTest } from '../../model/services/releases.ts';
import { type Reference, refersTo, specReferences } from '../../model/services/spec-references.ts';
import { stackOf } from '../../stack/labels.ts';
import type { Config, Secret, Service } from '../../wire/gen/objects.ts';
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import type { DesiredStack, PayloadKind } from './steps.ts';
import { fileName, isVersionOf } from './versions.ts';

type Payload = Secret | Config;

export const lastWritten = <T extends Payload>(versions: readonly T[]): T | undefined =>
  versions.toSorted((a, b) => a.meta.version.index - b.meta.version.index).at(-1);

/** Without those of jobs, which a rollback leaves as they are. */
export function serverReferences(specs: readonly ServiceSpec[]): readonly Reference[] {
  const isMigration = migrationTest(specs);
  return specs.filter((spec) => !isJob(spec) && !isMigration(spec)).flatMap(specReferences);
}

export const usedAmong = <T extends Payload>(
  kind: PayloadKind,
  objects: readonly T[],
  references: readonly Reference[],
): readonly T[] =>
  objects.filter((object) =>
    references.some((each) =>
      refersTo(each, { kind, id: object.id, name: object.spec.annotations.name }),
    ),
  );

/**
 * The current version of the stack that has the object of exactly this name. If that first version is gone, several
 * stacks may have later ones, and the result has one for each.
 */
export function currentVersions(
  kind: PayloadKind,
  name: string,
  objects: readonly Payload[],
  services: readonly Service[],
): readonly Payload[] {
  const versions = objects.filter((object) => isVersionOf(object, name));
  const first = versions.find(
    ({ spec }) => spec.annotations.name.toLowerCase() === name.toLowerCase(),
  );
  if (first !== undefined && stackOf(first) === undefined) return [first];
  return [...Map.groupBy(versions, stackOf)].flatMap(([stack, own]) => {
    if (first !== undefined && stack !== stackOf(first)) return [];
    const specs = services.flatMap((service) => (stackOf(service) === stack ? service.spec : []));
    return lastWritten(usedAmong(kind, own, serverReferences(specs))) ?? lastWritten(own) ?? [];
  });
}

/** The IDs of the versions that a stack's services use, and that another stack has replaced. */
export function supersededIds(
  stack: string,
  payloads: Readonly<Record<PayloadKind, readonly Payload[]>>,
  services: readonly Service[],
): string[] {
  const references = services.flatMap((service) =>
    stackOf(service) === stack ? specReferences(service.spec) : [],
  );
  return (['secret', 'config'] as const).flatMap((kind) => {
    const foreign = payloads[kind].filter((object) => stackOf(object) !== stack);
    return usedAmong(kind, foreign, references).flatMap((used) => {
      const current = currentVersions(kind, fileName(used), payloads[kind], services);
      const isReplaced = current.some(
        (each) => stackOf(each) === stackOf(used) && each.id !== used.id,
      );
      return isReplaced ? used.id : [];
    });
  });
}

export const usesExternalPayloads = (desired: DesiredStack): boolean =>
  desired.services
    .flatMap(specReferences)
    .some(
      ({ kind, name }) =>
        kind !== 'network' && !desired[`${kind}s`].some((each) => each.name === name),
    );
