/** What this host has at the source of a bind mount. */
import { opendir, readFile, realpath, stat } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { isWithin } from '../model/data/data.ts';
import type { PathState } from '../model/data/host-paths.ts';

/** Types of file systems that several hosts mount at once. Other FUSE file systems may be local. */
const NETWORK_FILE_SYSTEM =
  /^(?:nfs4?|cifs|smb3|smbfs|ceph|afs|lustre|gpfs|beegfs|gfs2|ocfs2|fuse\.(?:glusterfs|ceph|ceph-fuse|sshfs|s3fs|rclone|juicefs|seaweedfs|mfs|gcsfuse))$/;

const unescaped = (field: string): string =>
  field.replaceAll(/\\([0-7]{3})/g, (_, octal: string) =>
    String.fromCodePoint(Number.parseInt(octal, 8)),
  );

/** @param table the text of `/proc/self/mounts`, in which later entries cover earlier ones */
export function isOnNetwork(path: string, table: string): boolean {
  const entries = table.split('\n').map((line) => line.split(' '));
  const [, , type = ''] =
    entries.findLast(([, point]) => point === '/' || (point && isWithin(path, unescaped(point)))) ??
    [];
  return NETWORK_FILE_SYSTEM.test(type);
}

async function stateOf(source: string, table: string): Promise<PathState> {
  try {
    const path = await realpath(source);
    if (isOnNetwork(path, table) || !(await stat(path)).isDirectory()) return 'portable';
    for await (const { name } of await opendir(path)) if (name !== 'lost+found') return 'content';
    return 'empty';
  } catch (error) {
    if (!(error instanceof Error && 'code' in error)) throw error;
    return error.code === 'ENOENT' ? 'missing' : 'unknown';
  }
}

const EXAMINE_TIMEOUT_MS = 2000;

/** A call hangs while a file server is down, and holds one of the process's few threads for files. */
export class PathExaminer {
  /** The first two components of the paths whose examination has not ended in time. */
  readonly #hanging = new Set<string>();

  async examine(paths: readonly string[]): Promise<PathState[]> {
    const table = await readFile('/proc/self/mounts', 'utf8');
    const states: PathState[] = [];
    for (const path of paths) states.push(await this.#examine(path, table));
    return states;
  }

  async #examine(path: string, table: string): Promise<PathState> {
    const top = path.split('/', 3).join('/');
    if (this.#hanging.has(top)) return isOnNetwork(path, table) ? 'portable' : 'unknown';
    const found = stateOf(path, table).finally(() => this.#hanging.delete(top));
    const state = await Promise.race([found, sleep(EXAMINE_TIMEOUT_MS, undefined, { ref: false })]);
    if (state !== undefined) return state;
    this.#hanging.add(top);
    return this.#examine(path, table);
  }
}
