/** The state that `skein up` stores about a local cluster: its addresses and processes. */
import { createHash } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import {
  access,
  constants,
  mkdir,
  mkdtemp,
  readdir,
  readFile,
  readlink,
  rm,
  rmdir,
  symlink,
  writeFile,
} from 'node:fs/promises';
import { homedir, tmpdir } from 'node:os';
import { basename, dirname, join, resolve } from 'node:path';
import * as v from 'valibot';
import { readText, writeFileAtomic } from '../../../shared/host/files.ts';
import { CommandError } from '../command-error.ts';

const PROCESS = v.object({
  name: v.string(),
  pid: v.pipe(v.number(), v.integer(), v.minValue(2)),
  /** The kernel's start time, because PIDs are reused. */
  startedAt: v.string(),
});
export type ProcessRecord = v.InferOutput<typeof PROCESS>;

const RECORD = v.object({
  name: v.string(),
  file: v.string(),
  /** The kind of file. Older records lack it, and are of cluster files. */
  kind: v.optional(v.picklist(['compose', 'cluster'])),
  socket: v.string(),
  /** `host:port` at which workers reach the manager. */
  address: v.string(),
  manager: v.optional(PROCESS),
  workers: v.array(PROCESS),
});
export type ClusterRecord = v.InferOutput<typeof RECORD>;

/** The longest Unix socket path, excluding its final zero byte. */
const SOCKET_PATH_MAX = 107;

const shortHash = (text: string): string =>
  createHash('sha256').update(text).digest('hex').slice(0, 12);

const userStates = (): string =>
  resolve(process.env['XDG_STATE_HOME'] || join(homedir(), '.local', 'state'), 'skein');

/** `.skein/<name>` beside the file, or below the user's state directory when that cannot be written. */
export async function stateDirFor(file: string, name: string): Promise<string> {
  const folder = dirname(resolve(file));
  try {
    await access(folder, constants.W_OK);
    return join(folder, '.skein', name);
  } catch {
    return join(userStates(), `${name}-${shortHash(folder)}`);
  }
}

/**
 * Makes a new cluster's `.skein/<name>` a link into the user's state directory, so that its keys reach no image and
 * no commit. Without such a directory outside the project, the state stays here, and builds warn about it.
 */
export async function linkNewState(stateDir: string): Promise<void> {
  const [parent, states] = [dirname(resolve(stateDir)), userStates()];
  if (basename(parent) !== '.skein' || existsSync(stateDir)) return;
  if (states.startsWith(join(dirname(parent), '/'))) return;
  const target = await mkdir(states, { recursive: true, mode: 0o700 })
    .then(() => mkdtemp(join(states, `${basename(stateDir)}-`)))
    .catch(() => undefined);
  // A link whose target was deleted.
  if (!existsSync(stateDir)) await rm(stateDir, { force: true });
  if (target === undefined) return;
  await mkdir(parent, { recursive: true, mode: 0o700 });
  // The file system may have no links, or another "skein up" was faster.
  await symlink(target, stateDir).catch(() => rmdir(target));
}

/** The control socket: in the state directory, unless its path is too long for a socket. */
export function socketFor(stateDir: string): string {
  const inside = join(stateDir, 'control.sock');
  return Buffer.byteLength(inside) <= SOCKET_PATH_MAX
    ? inside
    : join(tmpdir(), `skein-${shortHash(stateDir)}.sock`);
}

const recordPath = (stateDir: string): string => join(stateDir, 'cluster.json');

/** The record of a cluster that was started here; undefined when there is none. */
export async function readRecord(stateDir: string): Promise<ClusterRecord | undefined> {
  const text = await readText(recordPath(stateDir));
  if (text === undefined) return undefined;
  const parsed = v.safeParse(v.pipe(v.string(), v.parseJson(), RECORD), text);
  if (parsed.success) return parsed.output;
  throw new CommandError(
    `${recordPath(stateDir)} is damaged; stop the cluster's processes and delete ${stateDir} ` +
      'to start again',
  );
}

export async function writeRecord(stateDir: string, record: ClusterRecord): Promise<void> {
  await mkdir(stateDir, { recursive: true, mode: 0o700 });
  await writeFileAtomic(recordPath(stateDir), `${JSON.stringify(record, undefined, 2)}\n`);
}

/** Deletes the cluster's state: its raft log, identities and task records. */
export async function removeState(stateDir: string, socket: string): Promise<void> {
  const target = await readlink(stateDir).catch(() => '');
  // Only what `linkNewState` has made: a link in a cloned project could lead anywhere.
  const isLinked =
    basename(dirname(target)) === 'skein' && basename(target).startsWith(`${basename(stateDir)}-`);
  if (isLinked) await rm(target, { recursive: true, force: true });
  await rm(stateDir, { recursive: true, force: true });
  if (isLinked && (await readdir(dirname(stateDir))).length === 0) await rmdir(dirname(stateDir));
  await rm(socket, { force: true });
}

/** The kernel's start time of a process; undefined if it does not exist or is a zombie. */
export function startTimeOf(pid: number): string | undefined {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'latin1');
    // The name, in parentheses, may contain any character, so split only what follows it.
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    return fields[0] === 'Z' || fields[0] === 'X' ? undefined : fields[19];
  } catch {
    return undefined;
  }
}

export function isAlive({ pid, startedAt }: ProcessRecord): boolean {
  return startTimeOf(pid) === startedAt;
}

const HOLDER = v.object({ pid: v.number(), startedAt: v.string() });

/** The PID of the lock's holder; undefined if it has exited or the lock cannot be read. */
async function isHeld(path: string): Promise<number | undefined> {
  const text = await readFile(path, 'utf8').catch(() => '');
  const holder = v.safeParse(v.pipe(v.string(), v.parseJson(), HOLDER), text);
  if (!holder.success) return undefined;
  return isAlive({ name: 'holder', ...holder.output }) ? holder.output.pid : undefined;
}

const lockPath = (stateDir: string): string => join(stateDir, 'lock');

/** Whether a command is starting or stopping processes of this cluster. */
export const isLocked = async (stateDir: string): Promise<boolean> =>
  (await isHeld(lockPath(stateDir))) !== undefined;

/**
 * Runs `work` while no other command starts or stops processes of this cluster.
 *
 * @throws CommandError when another one does
 */
export async function withLock<T>(stateDir: string, work: () => Promise<T>): Promise<T> {
  await mkdir(stateDir, { recursive: true, mode: 0o700 });
  const path = lockPath(stateDir);
  const content = JSON.stringify({ pid: process.pid, startedAt: startTimeOf(process.pid) ?? '' });
  for (let isFirst = true; ; isFirst = false) {
    try {
      await writeFile(path, content, { flag: 'wx', mode: 0o600 });
      break;
    } catch (error) {
      if (!(error instanceof Error && 'code' in error && error.code === 'EEXIST')) throw error;
      const pid = await isHeld(path);
      if (pid !== undefined || !isFirst) {
        throw new CommandError(
          'another "skein up" or "skein down" is running for this cluster (pid ' +
            `${pid ?? 'unknown'}); wait for it to finish`,
        );
      }
      await rm(path, { force: true });
    }
  }
  try {
    return await work();
  } finally {
    await rm(path, { force: true });
  }
}
