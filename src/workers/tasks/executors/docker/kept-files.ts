/**
 * The sent files that containers can write to (DOC150). Each version of a file has a directory in the node's state,
 * which all tasks of the stack share. It outlives them if they have changed the file.
 */
import { hash } from 'node:crypto';
import {
  chmodSync,
  chownSync,
  closeSync,
  existsSync,
  linkSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  readSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import type { KeptFile } from '../../../../shared/model/data/mount-labels.ts';
import { isInWalMode, isSqlite, WRITE_VERSION_AT } from '../../../../shared/model/data/sqlite.ts';
import type { TaskFile } from '../task-files.ts';

/** Only this entry is mounted, so a container can neither replace it nor reach the others. */
const FILE = 'file';
/** The size and digest of the sent content. */
const SENT = 'sent';
/** The mode and the user that were last applied. A container's own chmod or chown lasts until these change. */
const APPLIED = 'applied';
/** The same for the owner that the file was sent with. */
const SENT_OWNER = 'sent-owner';
const USER_PREFIX = 'task-';

const fingerprint = (data: Uint8Array): string => `${data.length} ${hash('sha256', data)}`;

/** An SQLite log that is yet to be applied to the file (DOC154). */
export const pendingLogOf = (path: string): string => `${path}.log`;

/** An empty file, written whenever such a log is given up (DOC155). */
export const lossMarkOf = (path: string): string => `${path}.lost`;

const isCode = (error: unknown, code: string): boolean =>
  error instanceof Error && 'code' in error && error.code === code;

export class KeptFiles {
  readonly #root: string;

  constructor(root: string) {
    this.#root = root;
  }

  pathOf(stack: string, { name }: KeptFile, { data }: TaskFile): string {
    const key = hash('sha256', JSON.stringify([stack, name, fingerprint(data)]));
    return join(this.#root, key.slice(0, 24), FILE);
  }

  /** Creates the file unless it exists, and keeps it for as long as the task does. */
  use(taskId: string, path: string, { data }: TaskFile): void {
    const directory = dirname(path);
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    writeFileSync(join(directory, USER_PREFIX + taskId), '');
    if (existsSync(path)) return;
    writeFileSync(join(directory, SENT), fingerprint(data), { flush: true });
    // Another thread may create it for another task. A link never replaces a file.
    const draft = join(directory, `new-${taskId}`);
    writeFileSync(draft, data, { mode: 0o600, flush: true });
    try {
      linkSync(draft, path);
    } catch (error) {
      if (!isCode(error, 'EEXIST')) throw error;
    } finally {
      rmSync(draft);
    }
  }

  /** Root can use any file, so it takes none from another user. Nor does a reader. */
  permit(path: string, { writes }: KeptFile, { mode, uid, gid }: TaskFile): void {
    const record = join(dirname(path), APPLIED);
    const [lastMode, lastUid = 0] = existsSync(record)
      ? readFileSync(record, 'utf8').split(' ').map(Number)
      : [];
    const takes = uid !== 0 && uid !== lastUid && (writes || lastUid === 0);
    if (!takes && mode === lastMode) return;
    if (takes && process.getuid?.() === 0) chownSync(path, uid, gid);
    if (mode !== lastMode) chmodSync(path, mode);
    writeFileSync(record, `${mode} ${takes ? uid : lastUid}`);
  }

  /** Call after `permit`, as root. A user that a container runs as keeps the file. */
  applySentOwner(path: string, { mode, uid, gid, sentOwner }: TaskFile): void {
    const record = join(dirname(path), SENT_OWNER);
    const applied = readFileSync(join(dirname(path), APPLIED), 'utf8');
    const wanted = `${applied} ${sentOwner}`;
    const isTaken = !applied.endsWith(' 0');
    if (isTaken || (existsSync(record) && readFileSync(record, 'utf8') === wanted)) return;
    chownSync(path, uid, gid);
    chmodSync(path, mode);
    writeFileSync(record, wanted);
  }

  has(path: string): boolean {
    return path.startsWith(join(this.#root, '/')) && path.endsWith(`/${FILE}`);
  }

  usedBy(taskId: string): readonly string[] {
    return (existsSync(this.#root) ? readdirSync(this.#root) : [])
      .filter((name) => existsSync(join(this.#root, name, USER_PREFIX + taskId)))
      .map((name) => join(this.#root, name, FILE));
  }

  /** Removes the files that only this task used, unless they were changed. */
  release(taskId: string): void {
    for (const path of this.usedBy(taskId)) {
      const directory = dirname(path);
      rmSync(join(directory, USER_PREFIX + taskId), { force: true });
      const isUnused =
        !isChanged(path) &&
        !existsSync(pendingLogOf(path)) &&
        existsSync(directory) &&
        !readdirSync(directory).some((entry) => entry.startsWith(USER_PREFIX));
      if (isUnused) rmSync(directory, { recursive: true, force: true });
    }
  }
}

/** Undefined unless the file is a database, or is empty and may become one. */
export function headerOf(path: string): Buffer | undefined {
  let descriptor: number | undefined;
  try {
    descriptor = openSync(path, 'r');
    const header = Buffer.alloc(WRITE_VERSION_AT + 1);
    return readSync(descriptor, header) === 0 || isSqlite(header) ? header : undefined;
  } catch (error) {
    if (isCode(error, 'ENOENT') || isCode(error, 'EACCES')) return undefined;
    throw error;
  } finally {
    if (descriptor !== undefined) closeSync(descriptor);
  }
}

export const usesWal = (path: string): boolean => isInWalMode(headerOf(path) ?? Buffer.alloc(0));

/** Whether a kept file differs from what was sent. An unreadable file and a database in WAL mode count as changed. */
export function isChanged(path: string): boolean {
  try {
    const sent = readFileSync(join(dirname(path), SENT), 'utf8');
    if (usesWal(path)) return true;
    // The size first, because a container can make the file as large as it likes.
    return !sent.startsWith(`${statSync(path).size} `) || fingerprint(readFileSync(path)) !== sent;
  } catch (error) {
    if (isCode(error, 'ENOENT')) return false;
    if (isCode(error, 'EACCES')) return true;
    throw error;
  }
}
