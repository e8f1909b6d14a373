/** The free space for a node's state and for Docker's data. It needs no thread. */
import type { StatsFs } from 'node:fs';
import { statfs, utimes } from 'node:fs/promises';
import { within } from '../../../shared/kit/async-streams.ts';
import { deepEqual } from '../../../shared/kit/deep-equal.ts';
import { isDiskFailure } from '../../../shared/kit/why.ts';
import { diskPlugin, isFull, isLow } from '../../../shared/model/nodes/disk-space.ts';
import type { Plugin } from '../../../shared/model/nodes/plugins.ts';
import type { DiskUsage, LowDisk } from '../../../shared/wire/gen/usage.ts';
import { engineDataRoots } from '../../base/kit/engine-info.ts';
import type { Log } from '../../log.ts';

/** An engine or a file system that hangs must not hold back the node's other figures. */
const WAIT_MS = 1000;
/** The data root changes only when the engine is reconfigured. */
const DATA_ROOT_MS = 10 * 60_000;
/** Each change makes the node register again, which it may do every eight seconds (HBT5). */
const WATCH_MS = 10_000;
/** A new container needs a few dozen. */
const INODES_MIN = 100;

type Space = Pick<StatsFs, 'bsize' | 'blocks' | 'bfree' | 'bavail' | 'files' | 'ffree'>;

export type DisksOptions = {
  readonly directory: string;
  readonly engineSocket: string | undefined;
  readonly log: Log;
  /** Replaced in tests. */
  readonly spaceOf?: (path: string) => Promise<Space>;
  readonly dataRoots?: typeof engineDataRoots;
  readonly hasFailed?: (path: string) => Promise<boolean>;
};

/** A file system that has failed still reports its free space. */
const hasFailed = (directory: string): Promise<boolean> =>
  utimes(directory, new Date(), new Date()).then(() => false, isDiskFailure);

/** File systems without a fixed number of inodes report none. */
const lacksInodes = ({ files, ffree }: Space, old: LowDisk | undefined): boolean =>
  files > 0 && ffree < INODES_MIN * (old?.lacksInodes === true ? 2 : 1);

const Level = { FINE: 0, LOW: 1, FULL: 2 } as const;

function levelOf(space: Space, old: LowDisk | undefined): number {
  const { bsize, blocks, bfree, bavail } = space;
  // Docker can also use the blocks that are reserved for root.
  if (lacksInodes(space, old) || isFull(bfree * bsize, blocks * bsize, old?.full === true))
    return Level.FULL;
  return isLow(bavail / blocks, old !== undefined) ? Level.LOW : Level.FINE;
}

export class Disks {
  readonly #options: DisksOptions;
  /** By kind. One that hangs is not repeated, because each would block a thread of Node's pool. */
  readonly #pending = new Map<string, Promise<DiskUsage | undefined>>();
  readonly #low = new Map<string, LowDisk>();
  #dataRoot: { readonly paths: string[]; readonly atMs: number } | undefined;

  constructor(options: DisksOptions) {
    this.#options = options;
  }

  /** The disks that were low at their last reading. */
  get low(): LowDisk[] {
    return ['state', 'docker'].flatMap((kind) => this.#low.get(kind) ?? []);
  }

  /** The same, for the node's description. */
  get plugins(): Plugin[] {
    return this.low.map(diskPlugin);
  }

  /** Reads the disks periodically, calls `onRead` each time, and `onChange` when `plugins` has changed. */
  async watch(onChange: () => void, onRead?: (plugins: Plugin[]) => void): Promise<Disposable> {
    await this.read();
    onRead?.(this.plugins);
    let known = this.plugins;
    const check = async (): Promise<void> => {
      await this.read();
      onRead?.(this.plugins);
      if (deepEqual(known, this.plugins)) return;
      known = this.plugins;
      onChange();
    };
    const timer = setInterval(() => void check(), WATCH_MS);
    return { [Symbol.dispose]: () => clearInterval(timer) };
  }

  /** Leaves out a disk that cannot be read, and the data root of an engine whose files are not visible. */
  async read(): Promise<DiskUsage[]> {
    const disks = await Promise.all([
      this.#disk('state', () => Promise.resolve([this.#options.directory])),
      this.#disk('docker', () => this.#findDataRoot()),
    ]);
    return disks.filter((disk) => disk !== undefined);
  }

  /** Of several directories, the first of those at the worst level is reported. */
  #disk(kind: string, find: () => Promise<string[]>): Promise<DiskUsage | undefined> {
    const measure = async (): Promise<DiskUsage | undefined> => {
      const all = await Array.fromAsync(await find(), async (path) => {
        const space: Space = await (this.#options.spaceOf?.(path) ?? statfs(path));
        return { path, space, level: levelOf(space, this.#low.get(kind)) };
      });
      const [worst] = all.toSorted((a, b) => b.level - a.level);
      if (worst === undefined) return undefined;
      const { path, space } = worst;
      const { blocks, bavail, bsize } = space;
      // Some network file systems report no size, or one of exabytes.
      const totalBytes = Math.min(blocks * bsize, Number.MAX_SAFE_INTEGER);
      if (totalBytes === 0) return undefined;
      const isUnwritable = kind === 'state' && (await (this.#options.hasFailed ?? hasFailed)(path));
      this.#classify(kind, space, isUnwritable);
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

  #classify(kind: string, space: Space, isUnwritable: boolean): void {
    const old = this.#low.get(kind);
    const full = isUnwritable || levelOf(space, old) === Level.FULL;
    if (full || levelOf(space, old) === Level.LOW) {
      this.#low.set(kind, {
        kind,
        sinceMs: old?.sinceMs ?? Date.now(),
        full,
        lacksInodes: lacksInodes(space, old),
        isUnwritable,
      });
    } else this.#low.delete(kind);
  }

  /** While the engine is down, as it may be on a full disk, the last known path is used. */
  async #findDataRoot(): Promise<string[]> {
    const { engineSocket, log, dataRoots = engineDataRoots } = this.#options;
    if (engineSocket === undefined) return [];
    const known = this.#dataRoot;
    const ask = async (): Promise<string[]> => {
      const paths = await dataRoots(engineSocket);
      this.#dataRoot = { paths, atMs: performance.now() };
      return paths;
    };
    if (known === undefined) return await ask();
    if (performance.now() - known.atMs > DATA_ROOT_MS) {
      this.#dataRoot = { ...known, atMs: performance.now() };
      ask().catch((error: unknown) => log.debug({ error }, "cannot find Docker's data root"));
    }
    return known.paths;
  }
}
