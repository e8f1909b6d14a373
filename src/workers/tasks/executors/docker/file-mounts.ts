/** The secrets and configs of one task, as files that its container mounts (DOC150, DOC151). */
import { statSync } from 'node:fs';
import { join } from 'node:path';
import type Docker from 'dockerode';
import type { Cancellation } from '../../../../shared/host/tasks/cancellation.ts';
import { type KeptFile, keptFileAt, mountLabel } from '../../../../shared/model/mount-labels.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import type { ChangedFile } from '../../../../shared/wire/gen/mounts.ts';
import type { Task } from '../../../../shared/wire/gen/objects.ts';
import type { ContainerSpec } from '../../../../shared/wire/gen/specs.ts';
import type { TaskFile } from '../task-files.ts';
import { containerUser } from './container-user.ts';
import { isChanged } from './kept-files.ts';
import type { FileMount } from './mounts.ts';
import type { DockerParts } from './parts.ts';

const CHECK_EVERY_MS = 2000;

type Parts = Pick<DockerParts, 'files' | 'keptFiles'>;
type Kept = { readonly file: TaskFile; readonly kept: KeptFile; readonly path: string };

/** A file's path in the container. */
export function targetOf(file: TaskFile): string {
  if (file.target.startsWith('/')) return file.target;
  return file.kind === 'secret' ? join('/run/secrets', file.target) : join('/', file.target);
}

/** The files, of which those with a label belong to the container's user. */
export async function withOwners(
  files: readonly TaskFile[],
  { labels }: ContainerSpec,
  { docker, container }: { readonly docker: Docker; readonly container: Docker.Container },
  cancellation: Cancellation,
): Promise<readonly TaskFile[]> {
  const isOwned = (file: TaskFile): boolean =>
    mountLabel(labels, 'file', targetOf(file)) !== undefined;
  if (!files.some(isOwned)) return files;
  const owner = await containerUser(docker, container, cancellation);
  return files.map((file) => (isOwned(file) ? { ...file, ...owner } : file));
}

export function keptAmong(
  { keptFiles }: Parts,
  task: Task,
  { labels }: ContainerSpec,
  files: readonly TaskFile[],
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
  files: readonly TaskFile[],
): FileMount[] {
  const onDisk = keptAmong(parts, task, spec, files);
  const others = files.filter((file) => onDisk.every((each) => each.file !== file));
  const paths = parts.files.writeForMounts(task.id, others);
  for (const { file, kept, path } of onDisk) {
    parts.keptFiles?.use(task.id, path, file);
    parts.keptFiles?.permit(path, kept, file);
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

/** Finds out when kept files first differ from what was sent. */
export class ChangeWatch {
  /** By file: its time of change at the last check. */
  readonly #unchanged: Map<ChangedFile, number | undefined>;
  readonly #changed: ChangedFile[] = [];
  readonly #onChange: (changed: readonly ChangedFile[]) => void;
  readonly #onError: (error: unknown) => void;
  readonly #timer = setInterval(() => this.check(), CHECK_EVERY_MS).unref();

  constructor(
    files: readonly ChangedFile[],
    onChange: (changed: readonly ChangedFile[]) => void,
    onError: (error: unknown) => void,
  ) {
    this.#unchanged = new Map(files.map((file) => [file, undefined]));
    this.#onChange = onChange;
    this.#onError = onError;
  }

  check(): void {
    const known = this.#changed.length;
    for (const [file, lastMs] of this.#unchanged) {
      try {
        const changedMs = statSync(file.path, { throwIfNoEntry: false })?.ctimeMs;
        this.#unchanged.set(file, changedMs);
        if (changedMs === lastMs || !isChanged(file.path)) continue;
        this.#changed.push(file);
      } catch (error) {
        this.#onError(error);
      }
      this.#unchanged.delete(file);
    }
    if (this.#unchanged.size === 0) this.stop();
    if (this.#changed.length > known) this.#onChange([...this.#changed]);
  }

  stop(): void {
    clearInterval(this.#timer);
    this.#unchanged.clear();
  }
}
