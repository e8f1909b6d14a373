/** Data outside named volumes: the sources of bind mounts, and anonymous volumes. */
import { deepEqual } from '../../kit/deep-equal.ts';
import type { TaskMounts } from '../../wire/gen/mounts.ts';
import type { ServiceSpec, TaskSpec } from '../../wire/gen/specs.ts';
import type { Mount } from '../../wire/gen/types.ts';
import { dataKindOf, hostPathOf, isNamedVolume } from './data.ts';
import { cleanPath, mountsOf } from '../tasks/docker-socket.ts';
import { LABELS } from '../labels/table.ts';

/** The service label that overrides whether a task stays with its bind mounts. */
export const BIND_LABEL = LABELS.bindMounts.key;
export const BIND_MODES = ['pinned', 'unpinned'] as const;

export const bindModeOf = ({ annotations }: ServiceSpec): (typeof BIND_MODES)[number] | undefined =>
  BIND_MODES.find((mode) => mode === annotations.labels[BIND_LABEL]);

/** In an assignment: the task on the same node whose anonymous volumes this task takes over. */
export const VOLUMES_FROM_LABEL = LABELS.volumesFrom.key;

/** In an assignment: the same, but only for the volumes that a container has written to (ANON7). */
export const DATA_FROM_LABEL = LABELS.dataFrom.key;

/** Engines name anonymous volumes like this. */
export const ANONYMOUS = /^[0-9a-f]{64}$/;

/** An empty file beside an anonymous volume's `_data` directory. It makes the node keep and report the volume. */
export const WRITTEN_FILE = 'skein-written';

/** On a container, and then on its stored task: the container with those volumes was gone (GONE3). */
export const VOLUMES_LOST_LABEL = LABELS.volumesLost.key;

/** Of one report about mounts: its tasks, the paths in each list, and the length of a path. */
export const MOUNT_REPORT_LIMITS = { tasks: 100, targets: 32, pathLength: 256 } as const;

const NONE: readonly Mount[] = [];

/** The mounts whose source may be a directory with data. A volume with `o: bind` gets its directory as its source. */
export function dataBindsOf(spec: TaskSpec): readonly Mount[] {
  const mounts = mountsOf(spec);
  if (mounts.length === 0) return NONE;
  return mounts
    .filter((mount) => dataKindOf(mount) === 'directory')
    .map((mount) => (isNamedVolume(mount) ? { ...mount, source: hostPathOf(mount) ?? '' } : mount));
}

export const writesDataBind = (spec: TaskSpec): boolean =>
  dataBindsOf(spec).some(({ readonly }) => !readonly);

/** The paths at which the spec itself asks for a writable anonymous volume. */
export const anonymousTargetsOf = (spec: TaskSpec): readonly string[] =>
  mountsOf(spec)
    .filter((mount) => dataKindOf(mount) === 'anonymous' && !mount.readonly)
    .map(({ target }) => cleanPath(target));

/** Whether two specs ask for the same container, as the two sides of a restart do. Its secrets and configs may differ. */
export function isSameContainer({ runtime: a }: TaskSpec, { runtime: b }: TaskSpec): boolean {
  if (a?.case !== 'container' || b?.case !== 'container') return false;
  if (a.value === b.value) return true;
  const ignored = { pullOptions: undefined, secrets: [], configs: [] };
  return deepEqual({ ...a.value, ...ignored }, { ...b.value, ...ignored });
}

/** The lines of a Compose file that give a service's anonymous volume a name. */
export function namedVolumeText(service: string, target: string, existing?: string): string {
  // A deploy puts the stack's name in front again.
  const name =
    `${service.replace(/^[^_]+_(?=[a-z0-9])/i, '')}-${target.split('/').at(-1)}`.replaceAll(
      /[^\w.-]/g,
      '-',
    );
  const definition = existing === undefined ? '' : ` ${externalVolumeText(existing)}`;
  return `add ${JSON.stringify(`${name}:${target}`)} to the service's volumes and "${name}:${definition}" to the top-level volumes`;
}

/** The definition of a top-level volume in a Compose file that refers to an existing volume. */
export const externalVolumeText = (name: string): string => `{ external: true, name: '${name}' }`;

export const protectionText = (service: string, target: string): string =>
  `To keep it, ${namedVolumeText(service, target)}. The new volume starts empty, so copy existing data out first with "skein cp"`;

/** What a node has found in a task's container, as in `skein.v1.TaskMounts`. */
export type MountFacts = Omit<TaskMounts, 'taskId' | LaterFact> &
  Partial<Pick<TaskMounts, LaterFact>>;

type LaterFact = 'changedFiles' | 'isWatched' | 'writtenVolumes';

/** Begins the name of a stopped container that protects volumes from a prune (ANON16). */
export const PRUNE_GUARD_PREFIX = 'skein-keeps-volume-';
