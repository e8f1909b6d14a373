/**
 * Stores the secrets and configs of tasks as files: one directory per task, in a private directory per node, on a
 * tmpfs if the host has one. They are written before the task starts and wiped when it is removed, and so survive a
 * crash of the worker.
 */
import {
  accessSync,
  chmodSync,
  chownSync,
  constants,
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  rmdirSync,
  rmSync,
  statfsSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import type { ContainerSpec } from '../../../shared/wire/gen/specs.ts';
import type { FileTarget } from '../../../shared/wire/gen/types.ts';
import { expandPayload, type PayloadSources } from '../../../shared/model/tasks/templates.ts';
import { FatalError } from '../../../shared/host/tasks/errors.ts';
import { OWNER_LABEL } from '../../../shared/model/data/mount-labels.ts';

export type TaskFile = {
  readonly kind: 'secret' | 'config';
  /** From the spec: absolute, or relative to the runtime's directory for secrets or configs. */
  readonly target: string;
  readonly uid: number;
  readonly gid: number;
  readonly mode: number;
  readonly data: Uint8Array;
  /** The value of `OWNER_LABEL` on its secret. */
  readonly sentOwner?: string;
};

const MODE_DEFAULT = 0o444;

/** The files of a spec, with templated payloads expanded. @throws if one is unavailable */
export function filesOf(spec: ContainerSpec, sources: PayloadSources): TaskFile[] {
  const files: TaskFile[] = [];
  for (const { secretId, secretName, target } of spec.secrets) {
    if (target === undefined) continue;
    const secret = sources.secret(secretId).spec;
    const { data } = expandPayload(`secret ${secretName}`, secret, sources);
    const sentOwner = secret.annotations.labels[OWNER_LABEL];
    files.push({
      ...fileOf('secret', secretName, target.value, data),
      ...(sentOwner !== undefined && { sentOwner }),
    });
  }
  for (const { configId, configName, target } of spec.configs) {
    if (target?.case !== 'file') continue;
    const { data } = expandPayload(`config ${configName}`, sources.config(configId).spec, sources);
    files.push(fileOf('config', configName, target.value, data));
  }
  return files;
}

function fileOf(
  kind: TaskFile['kind'],
  name: string,
  target: FileTarget,
  data: Uint8Array,
): TaskFile {
  if (target.name === '' || target.name.split('/').includes('..')) {
    throw new FatalError(`${kind} ${name} has an invalid target: ${JSON.stringify(target.name)}`);
  }
  const id = (text: string): number => {
    if (!/^\d*$/.test(text)) throw new FatalError(`${kind} ${name}: ${text} is not a numeric ID`);
    return Number(text);
  };
  // Go's file modes use other bits for setuid, setgid and sticky, so keep only the permissions.
  const mode = target.mode & 0o777 || MODE_DEFAULT;
  return { kind, target: target.name, uid: id(target.uid), gid: id(target.gid), mode, data };
}

/** `statfs` type of tmpfs. */
const TMPFS = 0x01021994;

const SHARED_MEMORY = '/dev/shm';

export class TaskFiles {
  /** The root of this node's task directories. */
  readonly directory: string;
  readonly inMemory: boolean;
  /** For executable files where `directory` is mounted noexec, as /run is on Debian and Ubuntu. */
  readonly #executables: string;

  /** @param base the parent directory; by default the first writable tmpfs */
  constructor(nodeId: string, base: string = firstInMemory() ?? tmpdir()) {
    this.directory = join(base, `skein-${nodeId}`);
    this.inMemory = isInMemory(base);
    this.#executables = join(SHARED_MEMORY, `skein-${nodeId}-exec`);
  }

  directoryOf(taskId: string): string {
    return join(this.directory, taskId);
  }

  /**
   * Writes a task's files; `pathOf` says where, relative to the task's directory.
   *
   * @returns their paths, in order
   */
  write(
    taskId: string,
    files: readonly TaskFile[],
    pathOf: (file: TaskFile, index: number) => string,
  ): string[] {
    // The mode also applies to the parents that are created.
    if (files.length > 0) mkdirSync(this.directoryOf(taskId), { recursive: true, mode: 0o700 });
    return files.map((file, index) => {
      const path = join(this.directoryOf(taskId), pathOf(file, index));
      mkdirSync(dirname(path), { recursive: true, mode: 0o755 });
      writeOne(path, file);
      return path;
    });
  }

  /** Writes files to be bind-mounted. Such a mount inherits noexec from the file system of its source. */
  writeForMounts(taskId: string, files: readonly TaskFile[]): string[] {
    const paths = this.write(taskId, files, (_, index) => String(index));
    return files.map((file, index) => {
      const path = paths[index] ?? '';
      if ((file.mode & 0o111) === 0 || isExecutable(path)) return path;
      if (!makePrivateDirectory(this.#executables)) return path;
      const copy = join(this.#executables, taskId, String(index));
      mkdirSync(dirname(copy), { recursive: true, mode: 0o700 });
      writeOne(copy, file);
      return copy;
    });
  }

  /** Restricts the task's directory to this user and root. */
  give(taskId: string, user: { readonly uid: number; readonly gid: number } | undefined): void {
    const directory = this.directoryOf(taskId);
    chmodSync(directory, 0o700);
    if (user === undefined) return;
    // Other users may traverse it, but not list it.
    chmodSync(this.directory, 0o711);
    chownSync(directory, user.uid, user.gid);
  }

  /** Removes a task's files, and the node's directory if that is then empty. */
  wipe(taskId: string): void {
    if (isPrivateDirectory(this.#executables)) wipeIn(this.#executables, taskId);
    wipeIn(this.directory, taskId);
  }

  /** Tasks that have files here. */
  taskIds(): string[] {
    return existsSync(this.directory) ? readdirSync(this.directory) : [];
  }
}

function writeOne(path: string, file: TaskFile): void {
  rmSync(path, { force: true });
  writeFileSync(path, file.data, { mode: 0o600 });
  own(path, file);
  chmodSync(path, file.mode);
}

function wipeIn(directory: string, taskId: string): void {
  rmSync(join(directory, taskId), { recursive: true, force: true });
  try {
    if (existsSync(directory)) rmdirSync(directory);
  } catch {
    // Other tasks have files there.
  }
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}

/** Any user can create an entry in /dev/shm before this process does. */
function isPrivateDirectory(path: string): boolean {
  const stats = lstatSync(path, { throwIfNoEntry: false });
  return (
    stats?.isDirectory() === true && stats.uid === process.getuid?.() && (stats.mode & 0o077) === 0
  );
}

/** Returns whether there is now such a directory, in memory. */
function makePrivateDirectory(path: string): boolean {
  try {
    if (isInMemory(dirname(path))) mkdirSync(path, { mode: 0o700 });
  } catch {
    // It exists already, or this host has no shared memory to write to.
  }
  return isPrivateDirectory(path);
}

/** Sets a file's owner. An unprivileged worker cannot give it to another user. */
function own(path: string, file: TaskFile): void {
  if (process.getuid?.() === 0) chownSync(path, file.uid, file.gid);
  else if (file.uid !== 0 && file.uid !== process.getuid?.()) {
    throw new FatalError(
      `${file.kind} ${file.target}: only root can change a file's owner to user ${file.uid}`,
    );
  }
}

function isInMemory(path: string): boolean {
  return statfsSync(path).type === TMPFS;
}

function firstInMemory(): string | undefined {
  const candidates = ['/run', process.env['XDG_RUNTIME_DIR'] ?? '', SHARED_MEMORY];
  return candidates.find((path) => {
    if (path === '') return false;
    try {
      if (!isInMemory(path)) return false;
      const probe = join(path, `skein-probe-${process.pid}-${Math.random()}`);
      mkdirSync(probe);
      rmSync(probe, { recursive: true });
      return true;
    } catch {
      return false;
    }
  });
}
