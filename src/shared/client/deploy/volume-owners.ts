/** Keeps a stack from taking another stack's volume, or changing its settings, by a clash of names (OWN1, OWN2). */
import { deepEqual } from '../../kit/deep-equal.ts';
import { millisOf } from '../../model/time.ts';
import { volumeNameOf } from '../../model/volumes.ts';
import { Code, hasCode } from '../../rpc/errors.ts';
import { containerOf } from '../../spec/edit.ts';
import { declaringStackOf } from '../../stack/labels.ts';
import type { Service } from '../../wire/gen/objects.ts';
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { MountType } from '../../wire/gen/types.ts';
import { ListNamedVolumesResponse } from '../../wire/gen/volumes.ts';
import type { Cluster } from '../cluster.ts';
import type { Draft } from './draft.ts';
import type { DesiredStack } from './steps.ts';

/** A mount of a volume that its stack declares, which excludes external volumes. */
type Declared = {
  readonly stack: string;
  /** As the first slot gets it. */
  readonly name: string;
  readonly source: string;
  readonly driverOptions: Readonly<Record<string, string>>;
};

function declaredIn(spec: ServiceSpec, serviceId = ''): readonly Declared[] {
  if (spec.task.runtime?.case !== 'container') return [];
  const owner = { serviceId, serviceAnnotations: spec.annotations, slot: 1 };
  return containerOf(spec).mounts.flatMap((mount) => {
    const stack = declaringStackOf(mount);
    const { type, source, volumeOptions } = mount;
    if (type !== MountType.VOLUME || source === '' || stack === undefined) return [];
    const { name, scope } = volumeNameOf(source, owner);
    const driverOptions = volumeOptions?.driverConfig?.options ?? {};
    return scope === 'task' ? [] : { stack, name, source, driverOptions };
  });
}

/** Empty under a leader that keeps no records. */
export async function namedVolumes(
  { volumes }: Pick<Cluster, 'volumes'>,
  ownersOf: readonly string[] = [],
): Promise<ListNamedVolumesResponse> {
  try {
    return await volumes.ListNamedVolumes({ ownersOf });
  } catch (error) {
    if (hasCode(error, Code.UNIMPLEMENTED)) return ListNamedVolumesResponse.create();
    throw error;
  }
}

const namesWithSettings = ({ volumes, volumeProtections = [] }: DesiredStack): readonly string[] =>
  [...volumes, ...volumeProtections].map(({ name }) => name);

/** The stack that created each volume of the files, as far as the leader knows. It outlasts `stack rm`. */
export async function readVolumeOwners(
  cluster: Cluster,
  desired: DesiredStack,
): Promise<ReadonlyMap<string, string>> {
  const mounted = desired.services.flatMap((spec) => declaredIn(spec)).map(({ name }) => name);
  const names = new Set([...mounted, ...namesWithSettings(desired)]);
  if (names.size === 0) return new Map();
  const { owners, volumes } = await namedVolumes(cluster, [...names]);
  const services = new Set(desired.services.map(({ annotations }) => annotations.name));
  const result = new Map(Object.entries(owners));
  // An older record names no stack, and this stack may have used the volume for a long time.
  for (const { name, record } of volumes) {
    if (record?.stack === '' && record.users.some(({ service }) => services.has(service))) {
      result.delete(name);
    }
  }
  return result;
}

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
      const state = others.length > 0 ? '' : ', which no longer mounts it';
      draft.refuseThat(
        'name-taken',
        { kind: 'volume', name },
        `belongs to stack ${owner}${state}; give this volume another name, or declare it with ` +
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
