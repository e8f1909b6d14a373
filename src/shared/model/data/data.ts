/** The data that a task uses, described in the same way for every kind of mount. */
import type { Service } from '../../wire/gen/objects.ts';
import type { ServiceSpec, TaskSpec } from '../../wire/gen/specs.ts';
import { type Mount, MountType } from '../../wire/gen/types.ts';
import { cleanPath, mountsOf } from '../tasks/docker-socket.ts';
import { type VolumeName, volumeNameOf, type VolumeOwner } from './volume-names.ts';
import { type KeptVersion, keptVersionsOf } from './mount-labels.ts';
import { STACK_LABEL } from '../stack-names.ts';
import { singleLine } from '../../kit/message-lines.ts';

/**
 * - `volume`: a named volume on the task's node.
 * - `directory`: a path on the task's node, through a bind mount or a volume with `o: bind`.
 * - `anonymous`: a volume without a name, which belongs to a container.
 * - `file`: a sent file that holds state, or that a container has changed. Each node keeps one copy for the stack.
 * - `remote`: data that no single node holds, as on a network file system or behind a volume plugin.
 */
export type DataKind = 'volume' | 'directory' | 'anonymous' | 'file' | 'remote';

export type DataUse = {
  readonly kind: DataKind;
  /** Equal for the same data: a volume's name, a clean path, an export, a slot and target, or a stack and file. */
  readonly key: string;
  /** What users call it: a volume's name, a path on the host or in the project, or an anonymous volume's target. */
  readonly name: string;
  /** The clean path in the container. */
  readonly target: string;
  readonly writes: boolean;
  /** Which tasks get the same key. */
  readonly scope: VolumeName['scope'];
  /** Undefined for a file, and for a volume that only the image declares. */
  readonly mount: Mount | undefined;
  /** Present for the kind `file`. */
  readonly file?: KeptVersion;
};

/** A task, or the task that a slot is about to get. */
export type Claimant = VolumeOwner & {
  readonly spec: TaskSpec;
  /** Used instead of looking the service up, because a one-off command may have no stored service. */
  readonly service?: Service;
};

export const claimantOfSlot = (
  { id, spec }: { readonly id: string; readonly spec: ServiceSpec },
  slot: number,
): Claimant => ({ spec: spec.task, serviceAnnotations: spec.annotations, serviceId: id, slot });

/** What nodes have found in a service's containers. */
export type ReportedData = {
  /** The paths that the image declares with VOLUME. */
  readonly imageVolumes: readonly string[];
  /** Bind sources that are files, sockets or on a network file system. */
  readonly portablePaths: readonly string[];
  /** The secret IDs of the sent files that a container has changed. */
  readonly changedFiles?: readonly string[];
};

export const UNREPORTED: ReportedData = { imageVolumes: [], portablePaths: [] };
const NONE: readonly DataUse[] = [];

/** File systems that the `local` driver mounts from a server. */
const NETWORK_FILE_SYSTEMS = new Set(['nfs', 'nfs4', 'cifs', 'smb3', 'ceph', 'glusterfs']);

/** Sources that hold no service's data on any host, so that no node has to be asked. */
const SYSTEM_PATH =
  /^\/(?:proc|sys|dev|var\/run|run(?!\/media\/))(?:\/|$)|^\/etc\/(?:localtime|timezone)$|\.sock$/;

/** The directory of the host behind a local volume with `o: bind`. */
export function boundDirectoryOf({ volumeOptions }: Mount): string | undefined {
  const driver = volumeOptions?.driverConfig;
  if (driver === undefined || !['', 'local'].includes(driver.name)) return undefined;
  const { o = '', device = '' } = driver.options;
  return /(?:^|,)r?bind(?:,|$)/.test(o) && device !== '' ? device : undefined;
}

/** The path on the host that a mount names, whether or not it holds data. */
export function hostPathOf(mount: Mount): string | undefined {
  if (mount.type === MountType.BIND || mount.type === MountType.NPIPE) return mount.source;
  const device = boundDirectoryOf(mount);
  return device?.startsWith('/') === true ? device : undefined;
}

export const isBind = ({ type }: Mount): boolean => type === MountType.BIND;

export const isTmpfs = ({ type }: Mount): boolean => type === MountType.TMPFS;

/** Whether the engine provides it, with or without a name. */
export const isVolume = ({ type }: Mount): boolean =>
  type === MountType.VOLUME || type === MountType.CLUSTER;

/** Whether the engine knows the source as a volume, whatever its driver and options. */
export const isNamedVolume = ({ type, source }: Mount): boolean =>
  type === MountType.VOLUME && source !== '';

/** What identifies remote storage. A volume plugin is assumed to offer the same data on every node. */
function exportOf({ volumeOptions }: Mount, volume: string): string | undefined {
  const { name = '', options = {} } = volumeOptions?.driverConfig ?? {};
  if (name !== '' && name !== 'local') return `${name}:${volume}`;
  const { type = '', o = '', device = '' } = options;
  if (!NETWORK_FILE_SYSTEMS.has(type)) return undefined;
  const [, server = ''] = /(?:^|,)addr=([^,]*)/.exec(o) ?? [];
  return `:${cleanPath(server + device)}`;
}

/** Undefined for a mount that holds no data, such as a tmpfs or a socket. */
export function dataKindOf(mount: Mount): DataKind | undefined {
  const path = hostPathOf(mount);
  if (path !== undefined) return SYSTEM_PATH.test(cleanPath(path)) ? undefined : 'directory';
  if (mount.type !== MountType.VOLUME) return undefined;
  if (mount.source === '') return 'anonymous';
  return exportOf(mount, mount.source) === undefined ? 'volume' : 'remote';
}

/**
 * The data that a task has: one entry for each mount with data, then one for each volume of the image that no mount
 * replaces, then the files.
 */
export function dataUses(task: Claimant, reported: ReportedData): readonly DataUse[] {
  const mounts = mountsOf(task.spec);
  const files = keptVersionsOf(task.spec);
  if (mounts.length + files.length + reported.imageVolumes.length === 0) return NONE;
  const unmounted = reported.imageVolumes.filter((path) =>
    mounts.every(({ target }) => cleanPath(target) !== path),
  );
  return [
    ...mounts.flatMap((mount) => dataUseOf(mount, task, reported) ?? []),
    ...unmounted.map((target) => anonymousUse(task, target, undefined)),
    ...files
      .filter(({ isState, secretId }) => isState || reported.changedFiles?.includes(secretId))
      .map((file) => fileUse(task, file)),
  ];
}

/** Like `dataUses`, but also with every sent file that would become data if a container changed it. */
export const possibleDataUses = (task: Claimant): readonly DataUse[] =>
  dataUses(task, {
    ...UNREPORTED,
    changedFiles: keptVersionsOf(task.spec).map(({ secretId }) => secretId),
  });

/** `possibleDataUses` of a service's first slot. A file decides where tasks run before its first write, too. */
export const possibleSpecData = (spec: ServiceSpec): readonly DataUse[] =>
  possibleDataUses(claimantOfSlot({ id: spec.annotations.name, spec }, 1));

/** The data of a service's first slot, for rules that compare specs. */
export const specDataUses = (spec: ServiceSpec, reported: ReportedData): readonly DataUse[] =>
  dataUses(claimantOfSlot({ id: spec.annotations.name, spec }, 1), reported);

/** Only the data that the spec declares: no volume of the image, no changed file, and every bind source as a directory. */
export const declaredTaskData = (task: Claimant): readonly DataUse[] => dataUses(task, UNREPORTED);

/** `declaredTaskData` of a service's first slot. */
export const declaredSpecData = (spec: ServiceSpec): readonly DataUse[] =>
  specDataUses(spec, UNREPORTED);

export function dataUseOf(
  mount: Mount,
  task: Claimant,
  reported = UNREPORTED,
): DataUse | undefined {
  const kind = dataKindOf(mount);
  if (kind === undefined) return undefined;
  const target = cleanPath(mount.target);
  if (kind === 'anonymous') return anonymousUse(task, target, mount);
  const { name, scope } = volumeNameOf(hostPathOf(mount) ?? mount.source, task);
  const use = { kind, name, target, writes: !mount.readonly, scope, mount };
  if (kind !== 'directory') return { ...use, key: exportOf(mount, name) ?? name };
  const path = cleanPath(name);
  const isPortable = reported.portablePaths.includes(path);
  return { ...use, kind: isPortable ? 'remote' : kind, key: path, name: path };
}

const anonymousUse = (task: Claimant, target: string, mount: Mount | undefined): DataUse => ({
  kind: 'anonymous',
  key: `${task.serviceId}.${task.slot}:${target}`,
  name: target,
  target,
  writes: mount?.readonly !== true,
  scope: 'slot',
  mount,
});

/** The key is not the secret's ID, because a stack that is removed and deployed again gets the same copy through a new secret. */
const fileUse = ({ serviceAnnotations }: Claimant, file: KeptVersion): DataUse => ({
  kind: 'file',
  key: `${serviceAnnotations.labels[STACK_LABEL] ?? ''}:${file.name}`,
  name: singleLine(file.name),
  target: file.target,
  writes: file.writes,
  scope: 'service',
  mount: undefined,
  file,
});

/** Whether the data belongs to a node from its first use, and outlives the containers that mount it. */
export const isOnNode = ({ kind }: DataUse): boolean => kind === 'volume' || kind === 'directory';

/** Whether the spec mounts writable data that another container could mount too, or a file that can become such data. */
export const writesSharableData = (spec: TaskSpec): boolean =>
  mountsOf(spec).some(
    (mount) => !mount.readonly && (dataKindOf(mount) ?? 'anonymous') !== 'anonymous',
  ) || keptVersionsOf(spec).some(({ writes }) => writes);

/** Whether a clean path is this directory or lies below it. The root does not count as containing everything. */
export const isWithin = (path: string, directory: string): boolean =>
  path === directory || path.startsWith(`${directory}/`);

/** A clean path or the key of some data, then the directories that contain it. */
export function enclosingPaths(key: string): readonly string[] {
  const paths: string[] = [];
  for (let path = key; path !== ''; path = path.slice(0, Math.max(0, path.lastIndexOf('/'))))
    paths.push(path);
  return paths;
}

/** Whether two tasks on one node reach the same files through these mounts. */
export const isSameData = (a: DataUse, b: DataUse): boolean =>
  a.scope !== 'task' && b.scope !== 'task' && (isWithin(a.key, b.key) || isWithin(b.key, a.key));

/** For messages, such as "volume shop_data" or "directory /srv/db". */
export function dataText({ kind, name }: Pick<DataUse, 'kind' | 'name'>): string {
  if (kind === 'anonymous') return `the anonymous volume at ${name}`;
  if (kind === 'file') return `file ${name}`;
  return `${name.startsWith('/') ? 'directory' : 'volume'} ${name}`;
}
