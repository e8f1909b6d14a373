/** Finds the volumes that a stack declares, and the stacks that created them (OWN1, OWN2). */
import { volumeNameOf } from '../../model/data/volume-names.ts';
import { Code, hasCode } from '../../rpc/errors.ts';
import { containerOf } from '../../spec/edit.ts';
import { declaringStackOf } from '../../stack/labels.ts';
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { VolumeMode } from '../../wire/gen/volume_records.ts';
import { ListNamedVolumesResponse, type NamedVolume } from '../../wire/gen/volumes.ts';
import type { Cluster } from '../cluster.ts';
import type { DesiredStack } from './steps.ts';
import { isNamedVolume } from '../../model/data/data.ts';
import { policyOfStack, type StackPolicy } from '../../model/data/stack-policy.ts';

/** A mount of a volume that its stack declares, which excludes external volumes. */
export type Declared = {
  readonly stack: string;
  /** As the first slot gets it. */
  readonly name: string;
  readonly source: string;
  readonly driverOptions: Readonly<Record<string, string>>;
};

export function declaredIn(spec: ServiceSpec, serviceId = ''): readonly Declared[] {
  if (spec.task.runtime?.case !== 'container') return [];
  const owner = { serviceId, serviceAnnotations: spec.annotations, slot: 1 };
  return containerOf(spec).mounts.flatMap((mount) => {
    const stack = declaringStackOf(mount);
    const { source, volumeOptions } = mount;
    if (!isNamedVolume(mount) || stack === undefined) return [];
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

export const namesWithSettings = ({
  volumes,
  volumeProtections = [],
}: DesiredStack): readonly string[] => [...volumes, ...volumeProtections].map(({ name }) => name);

export type KnownVolumes = {
  readonly volumes?: readonly NamedVolume[];
  readonly stackPolicy?: StackPolicy | undefined;
  /** The stack that created a volume, by the name of the volume. It outlasts `stack rm`. */
  readonly volumeOwners?: ReadonlyMap<string, string>;
  /** The modes that users have set. They stay when a file no longer has the key. */
  readonly writtenModes?: ReadonlyMap<string, VolumeMode>;
};

/** What the leader knows about the volumes of the files. */
export async function readKnownVolumes(
  cluster: Cluster,
  desired: DesiredStack,
): Promise<KnownVolumes> {
  const mounted = desired.services.flatMap((spec) => declaredIn(spec)).map(({ name }) => name);
  const names = new Set([...mounted, ...namesWithSettings(desired)]);
  const { owners, volumes, stackPolicies } = await namedVolumes(cluster, [...names]);
  const services = new Set(desired.services.map(({ annotations }) => annotations.name));
  const result = new Map(Object.entries(owners));
  // An older record names no stack, and this stack may have used the volume for a long time.
  for (const { name, record } of volumes) {
    if (record?.stack === '' && record.users.some(({ service }) => services.has(service))) {
      result.delete(name);
    }
  }
  const modes = volumes.filter(({ writtenMode }) => writtenMode !== VolumeMode.UNSET);
  return {
    volumes,
    stackPolicy: policyOfStack(stackPolicies, desired.owner.value),
    volumeOwners: result,
    writtenModes: new Map(modes.map(({ name, writtenMode }) => [name, writtenMode])),
  };
}
