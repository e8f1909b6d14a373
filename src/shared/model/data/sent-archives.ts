/**
 * How a spec carries a directory or a large file of a relative bind mount: as an archive that is split over secrets,
 * which the node unpacks instead of mounting them (docs/data/relative-bind-mounts.md).
 */
import type { ContainerSpec } from '../../wire/gen/specs.ts';
import type { Mount, SecretReference } from '../../wire/gen/types.ts';
import { LABELS } from '../labels/table.ts';

/** For one stack. Every manager keeps the compressed parts in memory, which releases share. */
export const ARCHIVE_LIMITS = {
  entries: 20_000,
  bytes: 100 * 2 ** 20,
  compressedBytes: 16 * 2 ** 20,
} as const;

/** The engine label of the workers that unpack archives. */
export const ARCHIVES_LABEL = LABELS.sentArchives.key;

/** Any other node would start the task with an empty directory. */
export const ARCHIVES_CONSTRAINT = `engine.labels.${ARCHIVES_LABEL}==true`;

/** On the mount of a volume that stands for a directory: its `Origin`, as `UID:GID:MODE`. Older volumes lack it. */
export const DIRECTORY_ORIGIN_LABEL = LABELS.directory.key;

/** On such a mount: its empty subdirectories are sent too. Version 0.3 sent them only with a file. */
export const WHOLE_DIRECTORY_LABEL = LABELS.directoryWhole.key;

/** At the top of such a volume: the containers' versions of replaced files. */
export const STATE_DIRECTORY = '.skein-sent';

/** On a stored task: the paths of those versions in its container, as a JSON list. */
export const KEPT_FILES_LABEL = LABELS.keptFiles.key;

/** Begins the names of the engine volumes that hold read-only archives. */
export const UNPACKED_VOLUME_PREFIX = 'skein-sent-';

/**
 * Whether the stack, or else any stack, may send files to a volume of this name. A user's volume can have
 * such a name too, so this does not recognize a sent directory: `isSentDirectory` does.
 */
export const mayReceiveFiles = (name: string, stack?: string): boolean =>
  stack === undefined ? name.includes('_dir-') : name.startsWith(`${stack}_dir-`);

/** Whether the mount's volume stands for a relative directory that the stack's file bind-mounts. */
export const isSentDirectory = (mount: Mount): boolean => originOf(mount) !== undefined;

export type Owner = { readonly uid: number; readonly gid: number };

/** The owner and the mode that a directory had on the machine of its first deploy. */
export type Origin = Owner & { readonly mode: number };

export const DEFAULT_ORIGIN: Origin = { uid: 0, gid: 0, mode: 0o755 };

export const originText = ({ uid, gid, mode }: Origin): string =>
  `${uid}:${gid}:${mode.toString(8)}`;

export function originOf({ volumeOptions }: Mount): Origin | undefined {
  const text = volumeOptions?.labels[DIRECTORY_ORIGIN_LABEL] ?? '';
  const [, uid, gid, mode] = /^(\d{1,10}):(\d{1,10}):([0-7]{1,3})$/.exec(text) ?? [];
  if (mode === undefined) return undefined;
  return { uid: Number(uid), gid: Number(gid), mode: Number.parseInt(mode, 8) };
}

/** The references to an archive's parts have their targets below it. No container has it. */
export const PARTS_DIRECTORY = '/.skein-archive';

const PART_TARGET = /^\/\.skein-archive\/(\d+)(\/.*)$/s;

/** The file name in the reference to one part of the archive for a path in the container. */
export const partTarget = (target: string, index: number): string =>
  `${PARTS_DIRECTORY}/${index}${target}`;

export const isPart = ({ target }: SecretReference): boolean =>
  PART_TARGET.test(target?.value.name ?? '');

/** The path in the container of a sent file, or of the archive that a part belongs to. */
export const sentPathOf = ({ target }: SecretReference): string =>
  (target?.value.name ?? '').replace(PART_TARGET, '$2');

/** The parts of each archive in order, by its path in the container. */
export function archivesOf({
  secrets,
}: Pick<ContainerSpec, 'secrets'>): ReadonlyMap<string, readonly SecretReference[]> {
  const parts = secrets.flatMap((reference) => {
    const [, index, target] = PART_TARGET.exec(reference.target?.value.name ?? '') ?? [];
    return target === undefined ? [] : { index: Number(index), target, reference };
  });
  const archives = new Map<string, SecretReference[]>();
  for (const { target, reference } of parts.toSorted((a, b) => a.index - b.index))
    archives.getOrInsert(target, []).push(reference);
  return archives;
}

export const keptFilesText = (paths: readonly string[]): string =>
  'sent files have replaced files that a container had written. The versions of the container are kept as ' +
  `${paths.map((path) => JSON.stringify(path)).join(', ')}. Copy what you need with "skein cp", ` +
  'and delete them with "skein run --write-volumes", because the service cannot see them';
