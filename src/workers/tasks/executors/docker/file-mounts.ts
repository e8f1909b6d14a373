/** The secrets and configs of one task, as files that its container mounts (DOC150, DOC151). */
import { statSync } from 'node:fs';
import { join } from 'node:path';
import type Docker from 'dockerode';
import type { ContainerMount } from '../../../../shared/host/docker/written-volumes.ts';
import type { Cancellation } from '../../../../shared/host/tasks/cancellation.ts';
import {
  ANY_OWNER,
  type KeptFile,
  keptFileAt,
  mountLabel,
} from '../../../../shared/model/data/mount-labels.ts';
import { deepEqual } from '../../../../shared/kit/deep-equal.ts';
import { timestampOf } from '../../../../shared/model/time.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import type { ChangedFile } from '../../../../shared/wire/gen/mounts.ts';
import type { Task } from '../../../../shared/wire/gen/objects.ts';
import type { ContainerSpec } from '../../../../shared/wire/gen/specs.ts';
import type { TaskFile } from '../task-files.ts';
import { addedUser, containerUser, type Owner } from './container-user.ts';
import {
  headerOf,
  isChanged,
  lossMarkOf,
  usesWal,
} from '../../../../shared/host/docker/written-files.ts';
import type { FileMount } from './mounts.ts';
import type { DockerParts } from './parts.ts';

const CHECK_EVERY_MS = 2000;

type Parts = Pick<DockerParts, 'files' | 'keptFiles'>;
type MountedFile = Pick<ChangedFile, 'target' | 'path'>;
type OwnedFile = TaskFile & { readonly hasSentOwner?: true };
type Kept = { readonly file: OwnedFile; readonly kept: KeptFile; readonly path: string };

/** A file's path in the container. */
export function targetOf(file: TaskFile): string {
  if (file.target.startsWith('/')) return file.target;
  return file.kind === 'secret' ? join('/run/secrets', file.target) : join('/', file.target);
}

/** Without this capability, root cannot use the private files of another user. */
export function overridesModes({ capabilityAdd, capabilityDrop }: ContainerSpec): boolean {
  const names = /^(?:ALL|(?:CAP_)?DAC_OVERRIDE)$/i;
  return (
    capabilityAdd.some((name) => names.test(name)) ||
    !capabilityDrop.some((name) => names.test(name))
  );
}

/** Programs refuse keys and settings that everyone can use, so the mode is widened only as a last resort. */
function withSentOwner(file: TaskFile, added: Owner | undefined): OwnedFile {
  const [, uid, gid] = /^(\d{1,10}):(\d{1,10})$/.exec(file.sentOwner ?? '') ?? [];
  if (uid !== undefined) return { ...file, uid: Number(uid), gid: Number(gid), hasSentOwner: true };
  if (file.sentOwner !== ANY_OWNER) return file;
  const opens = added === undefined && (file.mode & 0o204) === 0o204;
  return { ...file, ...added, ...(opens && { mode: file.mode | 0o022 }), hasSentOwner: true };
}

/** The files, of which those with a label belong to the container's user. If that is root, they keep the owner that they were sent with. */
export async function withOwners(
  files: readonly TaskFile[],
  spec: ContainerSpec,
  { docker, container }: { readonly docker: Docker; readonly container: Docker.Container },
  cancellation: Cancellation,
): Promise<readonly OwnedFile[]> {
  const isOwned = (file: TaskFile): boolean =>
    mountLabel(spec.labels, 'file', targetOf(file)) !== undefined;
  if (!files.some(isOwned)) return files;
  const owner = await containerUser(docker, container, cancellation);
  const isRoot = owner.uid === 0 && overridesModes(spec);
  const needsUser = isRoot && files.some(({ sentOwner }) => sentOwner === ANY_OWNER);
  const added = needsUser ? await addedUser(docker, container, cancellation) : undefined;
  return files.map((file) => {
    if (!isOwned(file)) return file;
    return isRoot ? withSentOwner({ ...file, ...owner }, added) : { ...file, ...owner };
  });
}

/** Read from the container, because a worker that has restarted may not have the secrets yet. */
export const keptFilesIn = (
  mounts: readonly ContainerMount[],
  { labels }: ContainerSpec,
): readonly MountedFile[] =>
  mounts
    .filter(
      ({ Type, Destination }) => Type === 'bind' && keptFileAt(labels, Destination) !== undefined,
    )
    .map(({ Destination: target, Source: path }) => ({ target, path }));

function keptAmong(
  { keptFiles }: Parts,
  task: Task,
  { labels }: ContainerSpec,
  files: readonly OwnedFile[],
): readonly Kept[] {
  if (keptFiles === undefined) return [];
  return files.flatMap((file) => {
    const kept = keptFileAt(labels, targetOf(file));
    if (kept === undefined) return [];
    const stack = stackOf({ spec: { annotations: task.serviceAnnotations } }) ?? '';
    return { file, kept, path: keptFiles.pathOf(stack, kept, file) };
  });
}

export function writeFileMounts(
  parts: Parts,
  task: Task,
  spec: ContainerSpec,
  files: readonly OwnedFile[],
): FileMount[] {
  const onDisk = keptAmong(parts, task, spec, files);
  const others = files.filter((file) => onDisk.every((each) => each.file !== file));
  const paths = parts.files.writeForMounts(task.id, others);
  for (const { file, kept, path } of onDisk) {
    parts.keptFiles?.use(task.id, path, file);
    if (file.hasSentOwner === undefined) parts.keptFiles?.permit(path, kept, file);
    // The image of a mere reader does not show who writes.
    else if (kept.writes || file.sentOwner !== ANY_OWNER)
      parts.keptFiles?.applySentOwner(path, file);
  }
  return [
    ...others.map((file, index) => ({ source: paths[index] ?? '', target: targetOf(file) })),
    ...onDisk.map(({ file, kept, path }) => ({
      source: path,
      target: targetOf(file),
      isWritable: kept.writes,
      isShared: true,
    })),
  ];
}

/** Finds out when kept files first differ from what was sent, and then follows the state of the databases among them. */
export class ChangeWatch {
  /** By file: its time of change at the last check. */
  readonly #watched: Map<MountedFile, number | undefined>;
  readonly #changed = new Map<MountedFile, ChangedFile>();
  readonly #onChange: (changed: readonly ChangedFile[]) => void;
  readonly #onError: (error: unknown) => void;
  readonly #timer = setInterval(() => this.check(), CHECK_EVERY_MS).unref();

  constructor(
    files: readonly MountedFile[],
    onChange: (changed: readonly ChangedFile[]) => void,
    onError: (error: unknown) => void,
  ) {
    this.#watched = new Map(files.map((file) => [file, undefined]));
    this.#onChange = onChange;
    this.#onError = onError;
  }

  check(): void {
    const known = [...this.#changed.values()];
    for (const [file, lastMs] of this.#watched) {
      try {
        const { path } = file;
        const changedMs = statSync(path, { throwIfNoEntry: false })?.ctimeMs;
        this.#watched.set(file, changedMs);
        if (!this.#changed.has(file) && (changedMs === lastMs || !isChanged(path))) continue;
        const mark = statSync(lossMarkOf(path), { throwIfNoEntry: false });
        const logLostAt = mark && timestampOf(mark.mtime.getTime());
        this.#changed.set(file, { ...file, usesWal: usesWal(path), logLostAt });
        if (headerOf(path) !== undefined) continue;
      } catch (error) {
        this.#onError(error);
      }
      this.#watched.delete(file);
    }
    if (this.#watched.size === 0) this.stop();
    const changed = [...this.#changed.values()];
    if (!deepEqual(changed, known)) this.#onChange(changed);
  }

  stop(): void {
    clearInterval(this.#timer);
    this.#watched.clear();
  }
}
