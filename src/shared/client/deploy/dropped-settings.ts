/** Finds the settings that a deploy has given a volume, and that the files no longer have (VAPI86, VAPI87). */
import { isNamedVolume } from '../../model/data/data.ts';
import { mountsOf } from '../../model/tasks/docker-socket.ts';
import type { VolumePolicy } from '../../wire/gen/volume_records.ts';
import type { DesiredStack } from './steps.ts';

/** The keys of the dropped settings, by the name or template of the volume. */
export type DroppedSettings = ReadonlyMap<string, readonly string[]>;

/** The names and templates of the volumes that the services mount. */
export const mountedSources = ({ services }: DesiredStack): ReadonlySet<string> =>
  new Set(
    services
      .flatMap(({ task }) => mountsOf(task))
      .filter(isNamedVolume)
      .map(({ source }) => source),
  );

/** The keys of the settings that the files have for a volume. */
export const keysInFiles = (
  { volumes, volumeProtections = [] }: DesiredStack,
  name: string,
): readonly string[] => [
  ...(volumes.some((each) => each.name === name) ? ['mode'] : []),
  ...(volumeProtections.find((each) => each.name === name)?.parts ?? []),
];

/** A volume that no service of the files mounts keeps its settings along with its data. */
export function droppedSettings(
  desired: DesiredStack,
  policies: readonly VolumePolicy[],
): DroppedSettings {
  const mounted = mountedSources(desired);
  return new Map(
    policies.flatMap(({ name, deployedBy }) => {
      const written = keysInFiles(desired, name);
      const keys = Object.keys(deployedBy).filter(
        (key) => deployedBy[key] === desired.owner.value && !written.includes(key),
      );
      return mounted.has(name) && keys.length > 0 ? [[name, keys]] : [];
    }),
  );
}
