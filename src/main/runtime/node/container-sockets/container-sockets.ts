/** The Docker API sockets that a running manager serves to the containers of its host. They open at first use. */
import { existsSync } from 'node:fs';
import { mkdir, rm } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import {
  type ApiSocketMode,
  socketFile,
  type SocketOffer,
} from '../../../../shared/model/tasks/docker-socket.ts';
import type { Log } from '../../../log.ts';
import { engineInfo } from '../../../base/kit/engine-info.ts';
import {
  API_SOCKET_MODES,
  copyAccess,
  type Listen,
  removeSocketDirectory,
  SocketDirectory,
} from './socket-directory.ts';

/** Outside the state directory, which mounts would keep from being removed, and not on a tmpfs. */
const MOUNTED_BASE = '/var/lib/skein-sockets';

export type SocketPlace = { readonly nodeId: string; readonly stateDir: string };

export type ContainerSocketsOptions = SocketPlace & {
  readonly listen: Listen;
  /** Empty while the host has no engine socket. */
  readonly engineSocket: () => string;
  readonly log: Log;
};

type Opened = {
  readonly kind: 'mounted' | 'plain';
  readonly path: string;
  readonly close: () => Promise<void>;
};

const mountedPath = ({ nodeId }: SocketPlace): string =>
  resolve(process.env['SKEIN_CONTAINER_SOCKETS'] || MOUNTED_BASE, nodeId);

const plainPath = ({ stateDir }: SocketPlace): string => resolve(stateDir, 'sockets');

export class ContainerSockets {
  readonly #options: ContainerSocketsOptions;
  readonly #stopping = new AbortController();
  #opening: Promise<Opened> | undefined;

  constructor(options: ContainerSocketsOptions) {
    this.#options = options;
  }

  /** Reopens the sockets of an earlier start, which containers may still use. Never rejects. */
  async start(): Promise<void> {
    const options = this.#options;
    if (!existsSync(mountedPath(options)) && !existsSync(plainPath(options))) return;
    await this.#open().catch((error: unknown) =>
      options.log.error({ error }, 'cannot reopen the Docker API sockets of containers'),
    );
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    try {
      // A failure to open was reported to whoever asked.
      await (await this.#opening?.catch(() => undefined))?.close();
    } catch (error) {
      this.#options.log.warn({ error }, 'cannot close the Docker API sockets of containers');
    }
  }

  /** The socket for a task of this node. Never rejects. */
  async offer(mode: ApiSocketMode): Promise<SocketOffer> {
    const { engineSocket, log } = this.#options;
    const { signal } = this.#stopping;
    const engine = await engineInfo(engineSocket(), signal).catch((error: unknown) =>
      log.debug({ error }, 'cannot inspect the Docker Engine'),
    );
    if (engine === undefined || signal.aborted) return { kind: 'later' };
    if (!engine.sharesFiles) {
      return { kind: 'none', reason: "the Docker Engine cannot access this manager's files" };
    }
    try {
      const { kind, path } = await this.#open();
      return { kind, path: socketFile(path, mode) };
    } catch (error) {
      return { kind: 'none', reason: error instanceof Error ? error.message : String(error) };
    }
  }

  /** The directory for an engine that runs its own tasks; undefined if the manager cannot mount. */
  async mountedDirectory(): Promise<string | undefined> {
    const { kind, path } = await this.#open();
    return kind === 'mounted' ? path : undefined;
  }

  async #open(): Promise<Opened> {
    this.#stopping.signal.throwIfAborted();
    const opened = await (this.#opening ??= this.#openEither().catch((error: unknown) => {
      this.#opening = undefined;
      throw error;
    }));
    // The engine may have started after the sockets were opened.
    for (const mode of API_SOCKET_MODES) {
      await copyAccess(this.#options.engineSocket(), socketFile(opened.path, mode));
    }
    return opened;
  }

  async #openEither(): Promise<Opened> {
    const options = this.#options;
    if (process.getuid?.() !== 0) return this.#openPlain();
    try {
      const place = { path: mountedPath(options), engineSocket: options.engineSocket() };
      const directory = await SocketDirectory.open({ ...place, listen: options.listen });
      return { kind: 'mounted', path: directory.path, close: () => directory.close() };
    } catch (error) {
      options.log.warn(
        { error },
        'cannot mount the Docker API sockets of containers; linking to them instead',
      );
      return this.#openPlain();
    }
  }

  async #openPlain(): Promise<Opened> {
    const { listen } = this.#options;
    const path = plainPath(this.#options);
    await mkdir(path, { recursive: true, mode: 0o700 });
    await using onFailure = new AsyncDisposableStack();
    for (const mode of API_SOCKET_MODES) {
      const file = socketFile(path, mode);
      await mkdir(dirname(file), { recursive: true, mode: 0o755 });
      await rm(file, { force: true });
      onFailure.use(await listen(file, mode));
    }
    const listeners = onFailure.move();
    return { kind: 'plain', path, close: () => listeners.disposeAsync() };
  }
}

/** Removes the socket files of a node that has left its cluster. */
export async function removeContainerSockets(place: SocketPlace): Promise<void> {
  await rm(plainPath(place), { recursive: true, force: true });
  await removeSocketDirectory(mountedPath(place));
}
