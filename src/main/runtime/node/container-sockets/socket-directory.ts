/**
 * Socket files that containers can bind, and that work again after the manager restarts (SOCK2, SOCK3).
 *
 * A bind mount holds an inode, and every listener has a new one. So containers bind `MODE/docker.sock` with
 * `rslave`, and the manager mounts its current socket on that file. A container that started while a socket was
 * mounted there holds that socket's file instead: the file is kept for as long as a container holds it, and the
 * current socket is mounted on it too. Each file carries at most one mount.
 */
import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { chmod, chown, link, mkdir, readdir, realpath, rm, stat } from 'node:fs/promises';
import { createServer } from 'node:net';
import { basename, dirname, join } from 'node:path';
import { run } from '../../../../shared/host/run.ts';
import { type ApiSocketMode, socketFile } from '../../../../shared/model/tasks/docker-socket.ts';
import { allMounts, ownMounts } from './mount-table.ts';

export const API_SOCKET_MODES: readonly ApiSocketMode[] = ['cluster', 'read-only'];

/** Serves Docker's API at a path until the result is disposed of. */
export type Listen = (path: string, mode: ApiSocketMode) => Promise<AsyncDisposable>;

export type SocketDirectoryOptions = {
  /** Its last part is unique to the node. */
  readonly path: string;
  readonly listen: Listen;
  /** The sockets get its owner and permissions, so the same container users can connect. */
  readonly engineSocket: string;
};

const LIMITS = { timeoutMs: 30_000 };
/** An engine with `--userns-remap` resolves mount sources as another user. */
const DIRECTORY_MODE = 0o711;

/** Gives a socket the owner and permissions of the engine's. Changes nothing while the engine has no socket. */
export async function copyAccess(engineSocket: string, path: string): Promise<void> {
  if (!existsSync(engineSocket)) return;
  const engine = await stat(engineSocket);
  const isRoot = process.getuid?.() === 0;
  const mayChown = isRoot || process.getgroups?.().includes(engine.gid) === true;
  if (mayChown) await chown(path, isRoot ? engine.uid : -1, engine.gid);
  await chmod(path, mayChown ? engine.mode & 0o777 : 0o600);
}

/** Creates a socket file without a listener: connecting to it is refused, as with a stopped engine. */
async function createPlaceholder(path: string): Promise<void> {
  const temporary = `${path}.new`;
  await rm(temporary, { force: true });
  await using server = createServer();
  await new Promise<void>((resolve, reject) => {
    server.once('error', reject).listen(temporary, resolve);
  });
  await link(temporary, path);
}

export class SocketDirectory {
  readonly path: string;
  readonly #options: SocketDirectoryOptions;
  readonly #listeners = new AsyncDisposableStack();

  private constructor(options: SocketDirectoryOptions) {
    this.path = options.path;
    this.#options = options;
  }

  /** Serves both modes, also to the containers of earlier starts. Needs the right to mount. */
  static async open(options: SocketDirectoryOptions): Promise<SocketDirectory> {
    await mkdir(options.path, { recursive: true, mode: DIRECTORY_MODE });
    const directory = new SocketDirectory({ ...options, path: await realpath(options.path) });
    try {
      await directory.#share();
      const held = await releaseFiles(directory.path);
      for (const mode of API_SOCKET_MODES) await directory.#serve(mode, held);
    } catch (error) {
      await directory.close();
      throw error;
    }
    return directory;
  }

  /** Keeps `MODE/docker.sock`, so that an engine can start containers before the manager is back. */
  async close(): Promise<void> {
    await this.#listeners.disposeAsync();
    await unmountDirectory(this.path);
  }

  /** With systemd every mount is shared already. */
  async #share(): Promise<void> {
    const above = (await ownMounts())
      .filter(({ mountPoint }) => `${this.path}/`.startsWith(join(mountPoint, '/')))
      .toSorted((a, b) => a.mountPoint.length - b.mountPoint.length)
      .at(-1);
    if (above?.isShared === true) return;
    if (above?.mountPoint !== this.path)
      await run('mount', ['--bind', this.path, this.path], LIMITS);
    await run('mount', ['--make-shared', this.path], LIMITS);
  }

  async #serve(mode: ApiSocketMode, held: readonly string[]): Promise<void> {
    const { listen, engineSocket } = this.#options;
    const file = socketFile(this.path, mode);
    const directory = dirname(file);
    await mkdir(directory, { recursive: true, mode: DIRECTORY_MODE });
    if (!existsSync(file)) await createPlaceholder(file);
    await copyAccess(engineSocket, file);
    // A listener unlinks its path when it closes, and nothing can be mounted on an unlinked file.
    const listening = join(directory, 'listen');
    const current = join(directory, `${randomBytes(8).toString('hex')}.sock`);
    this.#listeners.use(await listen(listening, mode));
    await copyAccess(engineSocket, listening);
    await link(listening, current);
    for (const target of new Set([file, ...held.filter((each) => dirname(each) === directory)])) {
      await run('mount', ['--bind', current, target], LIMITS);
    }
  }
}

/** Unmounts all sockets, and removes the old ones that no container holds. Returns the files that one holds. */
async function releaseFiles(path: string): Promise<readonly string[]> {
  for (const { mountPoint } of (await ownMounts()).toReversed()) {
    if (mountPoint.startsWith(`${path}/`)) await run('umount', ['-l', mountPoint], LIMITS);
  }
  const marker = `/${basename(path)}/`;
  const held = new Set<string>();
  for await (const { root, mountPoint } of allMounts()) {
    // A container that mounts the host's root has copies of the manager's own mounts.
    if (!root.includes(marker) || mountPoint.includes(marker)) continue;
    held.add(join(path, root.slice(root.lastIndexOf(marker) + marker.length)));
  }
  const kept: string[] = [];
  for (const file of API_SOCKET_MODES.map((mode) => socketFile(path, mode))) {
    const names = existsSync(dirname(file)) ? await readdir(dirname(file)) : [];
    for (const each of names.map((name) => join(dirname(file), name))) {
      if (held.has(each)) kept.push(each);
      else if (each !== file) await rm(each, { force: true });
    }
  }
  return kept;
}

/** Returns false if containers hold files. The directory then stays mounted: later mounts reach them through it. */
async function unmountDirectory(path: string): Promise<boolean> {
  if ((await releaseFiles(path)).length > 0) return false;
  const isMounted = (await ownMounts()).some(({ mountPoint }) => mountPoint === path);
  if (isMounted) await run('umount', ['-l', path], LIMITS);
  return true;
}

/** Removes a closed directory, unless a container still holds one of its files. */
export async function removeSocketDirectory(path: string): Promise<void> {
  if (!existsSync(path)) return;
  if (await unmountDirectory(await realpath(path))) await rm(path, { recursive: true });
}
