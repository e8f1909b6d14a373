/** Which mounts are local named volumes whose data the cluster tracks, and the modes they can have. */
import type { ServiceSpec, TaskSpec } from '../../wire/gen/specs.ts';
import type { Mount } from '../../wire/gen/types.ts';
import { VolumeMode } from '../../wire/gen/volume_records.ts';
import { dataKindOf, isNamedVolume } from './data.ts';
import { hasComposeDefaults } from '../compose-defaults.ts';
import { LABELS } from '../labels/table.ts';

/** The volume label with which any client can set the mode. */
export const MODE_LABEL = LABELS.volumeMode.key;

const MODE_NAMES: ReadonlyMap<VolumeMode, string> = new Map([
  [VolumeMode.FOLLOW, 'follow'],
  [VolumeMode.PINNED, 'pinned'],
  [VolumeMode.LOOSE, 'loose'],
  [VolumeMode.PER_NODE, 'per-node'],
]);

export const VOLUME_MODES: readonly string[] = [...MODE_NAMES.values()];

export const modeName = (mode: VolumeMode): string => MODE_NAMES.get(mode) ?? '';

export const parseMode = (text: string | undefined): VolumeMode | undefined =>
  [...MODE_NAMES].find(([, name]) => name === text)?.[0];

/** Whether tasks wait for the node that has the data. */
export const isSticky = (mode: VolumeMode | undefined): boolean =>
  mode === VolumeMode.FOLLOW || mode === VolumeMode.PINNED;

/** The volumes that can have a record. With driver options, the data is not in the volume's own directory. */
export const isLocalVolume = (mount: Mount): boolean =>
  isNamedVolume(mount) &&
  dataKindOf(mount) === 'volume' &&
  Object.keys(mount.volumeOptions?.driverConfig?.options ?? {}).length === 0;

const NONE: readonly Mount[] = [];

export function localVolumesOf({ runtime }: TaskSpec): readonly Mount[] {
  if (runtime?.case !== 'container' || runtime.value.mounts.length === 0) return NONE;
  return runtime.value.mounts.filter(isLocalVolume);
}

/** Whether volume records can concern the service. The spec does not show its image's anonymous volumes. */
export const mayHaveVolumes = ({ task, annotations }: ServiceSpec): boolean =>
  localVolumesOf(task).length > 0 || hasComposeDefaults(annotations);

export const writesLocalVolume = (spec: TaskSpec): boolean =>
  localVolumesOf(spec).some(({ readonly }) => !readonly);

/** The error for removing a volume that these services mount. */
export const mountedText = (name: string, services: readonly string[]): string =>
  `cannot remove volume ${name}: it is mounted by ${services.length === 1 ? 'service' : 'services'} ` +
  `${services.join(', ')}. Remove the mount or the service first`;

/** How long a capture may pause a volume's writers unless `max_pause` says otherwise. */
export const DEFAULT_MAX_PAUSE_MS = 10_000;

/** The engine volume that holds a standby copy, a transfer in progress, or data that was set aside. */
export const directoryVolumeName = (name: string, directory: string): string =>
  `${name}.skein-${directory}`;

/** Ends the ID of the directory with the data that a move or a failover has left on the former home. */
export const FORMER_SUFFIX = '-former';

/** The directory on a volume's home in which it is captured. */
export const mirrorDirectory = (recordId: string): string => `capture-${recordId}`;

/** The name that a discard job uses for the capture directory. */
export const MIRROR_DISCARD = 'mirror';

/** The parts of a volume's settings, which are replaced separately: by their keys in files, and their fields. */
export const SETTINGS_PARTS = {
  copies: 'copies',
  max_pause: 'maxPause',
  backup: 'backup',
} as const;
