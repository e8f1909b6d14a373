/** The free space for a node's state and for Docker's data. It is read on request, and needs no thread. */
import { statfs } from 'node:fs/promises';
import { within } from '../../shared/kit/async-streams.ts';
import type { DiskUsage } from '../../shared/wire/gen/usage.ts';
import { engineDataRoot } from '../kit/engine-info.ts';
import type { Log } from '../log.ts';

/** An engine or a file system that hangs must not hold back the node's other figures. */
const WAIT_MS = 1000;
/** The data root changes only when the engine is reconfigured. */
const DATA_ROOT_MS = 10 * 60_000;

export type DisksOptions = {
  readonly directory: string;
  readonly engineSocket: string | undefined;
  readonly log: Log;
};

export class Disks {
  readonly #options: DisksOptions;
  /** By kind. One that hangs is not repeated, because each would block a thread of Node's pool. */
  readonly #pending = new Map<string, Promise<DiskUsage | undefined>>();
  #dataRoot: { readonly path: string | undefined; readonly atMs: number } | undefined;

  constructor(options: DisksOptions) {
    this.#options = options;
  }

  /** Leaves out a disk that cannot be read, and the data root of an engine whose files are not visible. */
  async read(): Promise<DiskUsage[]> {
    const disks = await Promise.all([
      this.#disk('state', () => Promise.resolve(this.#options.directory)),
      this.#disk('docker', () => this.#findDataRoot()),
    ]);
    return disks.filter((disk) => disk !== undefined);
  }

  #disk(kind: string, find: () => Promise<string | undefined>): Promise<DiskUsage | undefined> {
    const measure = async (): Promise<DiskUsage | undefined> => {
      const path = await find();
      if (path === undefined) return undefined;
      const { blocks, bavail, bsize } = await statfs(path);
      // Some network file systems report no size, or one of exabytes.
      const totalBytes = Math.min(blocks * bsize, Number.MAX_SAFE_INTEGER);
      if (totalBytes === 0) return undefined;
      return { kind, path, totalBytes, freeBytes: Math.min(bavail * bsize, totalBytes) };
    };
    const pending = this.#pending.getOrInsertComputed(kind, () =>
      measure().finally(() => this.#pending.delete(kind)),
    );
    return within(WAIT_MS, pending).catch((error: unknown) => {
      this.#options.log.debug({ error, kind }, 'cannot read the free disk space');
      return undefined;
    });
  }

  /** While the engine is down, as it may be on a full disk, the last known path is used. */
  async #findDataRoot(): Promise<string | undefined> {
    const { engineSocket, log } = this.#options;
    if (engineSocket === undefined) return undefined;
    const known = this.#dataRoot;
    const ask = async (): Promise<string | undefined> => {
      const path = await engineDataRoot(engineSocket);
      this.#dataRoot = { path, atMs: performance.now() };
      return path;
    };
    if (known === undefined) return await ask();
    if (performance.now() - known.atMs > DATA_ROOT_MS) {
      this.#dataRoot = { ...known, atMs: performance.now() };
      ask().catch((error: unknown) => log.debug({ error }, "cannot find Docker's data root"));
    }
    return known.path;
  }
}
