/** Finds the volumes that a stack declares, and the stacks that created them (OWN1, OWN2). */
import { volumeNameOf } from '../../model/data/volume-names.ts';
import { Code, hasCode } from '../../rpc/errors.ts';
import { containerOf } from '../../spec/edit.ts';
import { declaringStackOf } from '../../stack/labels.ts';
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { VolumeMode, type VolumePolicy } from '../../wire/gen/volume_records.ts';
import { ListNamedVolumesResponse, type NamedVolume } from '../../wire/gen/volumes.ts';
import type { Cluster } from '../cluster.ts';
import { type DroppedSettings, droppedSettings, mountedSources } from './dropped-settings.ts';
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
  /** The modes that users have set, except those that this deploy drops. */
  readonly writtenModes?: ReadonlyMap<string, VolumeMode>;
  /** By name or template. Empty under a leader that does not record who has made a setting. */
  readonly volumePolicies?: ReadonlyMap<string, VolumePolicy>;
  readonly droppedSettings?: DroppedSettings;
};

/**
 * What the leader knows about the volumes of the files.
 *
 * @param mayDrop whether a setting that `desired` lacks is one that the user has deleted
 */
export async function readKnownVolumes(
  cluster: Cluster,
  desired: DesiredStack,
  mayDrop: boolean,
): Promise<KnownVolumes> {
  const mounted = desired.services.flatMap((spec) => declaredIn(spec)).map(({ name }) => name);
  const names = new Set([...mounted, ...mountedSources(desired), ...namesWithSettings(desired)]);
  const { owners, volumes, stackPolicies, policies } = await namedVolumes(cluster, [...names]);
  const services = new Set(desired.services.map(({ annotations }) => annotations.name));
  const result = new Map(Object.entries(owners));
  // An older record names no stack, and this stack may have used the volume for a long time.
  for (const { name, record } of volumes) {
    if (record?.stack === '' && record.users.some(({ service }) => services.has(service))) {
      result.delete(name);
    }
  }
  const stack = desired.owner.value;
  const own = policies.filter(({ name }) => (result.get(name) ?? stack) === stack);
  const dropped = droppedSettings(desired, mayDrop ? own : []);
  const modes = volumes.filter(
    ({ name, writtenMode }) =>
      writtenMode !== VolumeMode.UNSET && !dropped.get(name)?.includes('mode'),
  );
  return {
    volumePolicies: new Map(policies.map((policy) => [policy.name, policy])),
    droppedSettings: dropped,
    volumes,
    stackPolicy: policyOfStack(stackPolicies, stack),
    volumeOwners: result,
    writtenModes: new Map(modes.map(({ name, writtenMode }) => [name, writtenMode])),
  };
}
