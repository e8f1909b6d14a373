/**
 * The snapshots beside the `_data` of pooled engine volumes, and when they are deleted (VND35, VND36). A snapshot is
 * either held by running work or a base. Any other was left by a crash.
 */
import { mkdir, rm } from 'node:fs/promises';
import { existsSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import {
  btrfs,
  deleteSubvolumes,
  nestedSubvolumes,
  snapshot,
} from '../../../shared/host/pool/btrfs.ts';
import { whyOf } from '../../../shared/kit/why.ts';
import type { VolumeEngine } from '../engine.ts';
import type { Leftovers } from '../leftovers.ts';
import { Locks } from '../locks.ts';
import { CHECK_EVERY_MS } from '../space.ts';
import type { VolumeLog } from '../tools.ts';
import { baseOf, inboxBeside, snapshotNames, snapshotsBeside } from './bases.ts';
import { NoSnapshotError, PoolFullError, requirePoolSpace, shortageOf } from './space.ts';

/** Every check reads the free space for data. One in this many does the rest. */
const CHECKS_PER_SWEEP = 20;
const WARN_EVERY_MS = 60_000;
const CANNOT_DELETE = 'cannot delete a snapshot';
const NEVER = new AbortController().signal;

export type SnapshotStoreOptions = {
  readonly engine: VolumeEngine;
  readonly leftovers: Leftovers;
  readonly log: VolumeLog;
};

/** The exclusive use of the place of one snapshot. Disposal deletes what is there. */
export type Held = AsyncDisposable & {
  readonly path: string;
  /** Aborts with a `PoolFullError` when the pool needs the space. The holder must then dispose of it. */
  readonly lost: AbortSignal;
};

/** A snapshot has an empty directory in their place. @throws NoSnapshotError */
export async function refuseNested(data: string): Promise<void> {
  const [nested] = await nestedSubvolumes(data);
  if (nested === undefined) return;
  throw new NoSnapshotError(
    `it contains the btrfs subvolume ${JSON.stringify(nested.replace(/^.*?\/_data\//, ''))}, which a snapshot would omit. ` +
      'Replace that with a directory, or take the volume out of the pool with "skein volume move --no-pool"',
  );
}

/** Deletes a subvolume, or a directory that contains some. */
export async function removeTree(path: string): Promise<void> {
  await deleteSubvolumes(path);
  await rm(path, { recursive: true, force: true });
}

export class SnapshotStore {
  readonly #options: SnapshotStoreOptions;
  /** By the directory of a snapshot. */
  readonly #locks = new Locks();
  /** The `_data` directories that may have snapshots beside them, and how many of those are held. */
  readonly #owners = new Map<string, number>();
  readonly #warnedMs = new Map<string, number>();
  #holders = new AbortController();
  #watch: NodeJS.Timeout | undefined;
  #checks = 0;
  #checking: Promise<void> | undefined;
  #isClosed = false;

  constructor(options: SnapshotStoreOptions) {
    this.#options = options;
  }

  /** Deletes what an earlier process has left, and watches its bases. */
  async recover(): Promise<void> {
    const { engine, leftovers } = this.#options;
    for (const name of await leftovers.list('snapshots')) {
      const volume = await engine.find(name);
      if (volume?.isPooled !== true) await leftovers.delete('snapshots', name);
      else this.#count(volume.path, 0);
    }
    await this.#check(true);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    clearInterval(this.#watch);
    await this.#checking;
  }

  /** Returns a path that is free for a snapshot, and the same for each use of the name. @throws PoolFullError */
  async reserve(data: string, name: string, signal: AbortSignal): Promise<Held> {
    await requirePoolSpace(data);
    const directory = join(snapshotsBeside(data), name);
    await using held = new AsyncDisposableStack();
    const { lost } = held.use(await this.#hold(data, directory, signal));
    await mkdir(directory, { recursive: true, mode: 0o700 });
    const kept = held.move();
    return {
      path: join(directory, '_data'),
      lost,
      [Symbol.asyncDispose]: () => kept.disposeAsync(),
    };
  }

  /** A writable snapshot of `source`. Reading it reads the disk, because it shares no cached pages. */
  async scratch(data: string, name: string, source: string, signal: AbortSignal): Promise<Held> {
    const held = await this.reserve(data, name, signal);
    try {
      await snapshot(source, held.path, { readOnly: false });
      return held;
    } catch (error) {
      await held[Symbol.asyncDispose]();
      throw error;
    }
  }

  /** The place of the snapshot that a standby receives. */
  incoming(data: string, signal: AbortSignal): Promise<Held> {
    return this.#hold(data, inboxBeside(data).incoming, signal);
  }

  /** Keeps a base from being deleted. */
  lock(data: string, name: string, signal: AbortSignal): Promise<Disposable> {
    return this.#locks.take([join(snapshotsBeside(data), name)], signal);
  }

  /** Deletes a base, unless it is in use. */
  drop(data: string, name: string): Promise<void> {
    return this.#removeUnused(join(snapshotsBeside(data), name));
  }

  /** Deletes the bases of a volume whose data was replaced. */
  async forget(name: string): Promise<void> {
    for (const data of this.#owners.keys()) {
      if (basename(dirname(data)) === name) await this.#sweep(data, false);
    }
  }

  async #hold(data: string, path: string, signal: AbortSignal): Promise<Held> {
    await using held = new AsyncDisposableStack();
    held.use(await this.#locks.take([path], signal));
    this.#count(data, 1);
    held.defer(() => this.#count(data, -1));
    using _ = await this.#locks.take(['notes'], NEVER);
    await this.#options.leftovers.add('snapshots', basename(dirname(data)));
    await removeTree(path);
    // The next sweep tries again.
    held.defer(() =>
      removeTree(path).catch((error: unknown) => this.#warn(CANNOT_DELETE, whyOf(error))),
    );
    const kept = held.move();
    return { path, lost: this.#holders.signal, [Symbol.asyncDispose]: () => kept.disposeAsync() };
  }

  #count(data: string, change: number): void {
    this.#owners.set(data, (this.#owners.get(data) ?? 0) + change);
    if (this.#isClosed) return;
    this.#watch ??= setInterval(() => {
      if (this.#checking === undefined)
        void this.#check((this.#checks += 1) % CHECKS_PER_SWEEP === 0);
    }, CHECK_EVERY_MS).unref();
  }

  /** Never rejects. It does not need the engine, which may be unable to work on a full disk. */
  #check(sweeps: boolean): Promise<void> {
    const checking = Promise.resolve(this.#checking)
      .then(() => this.#tend(sweeps))
      .catch((error: unknown) => this.#warn(CANNOT_DELETE, whyOf(error)))
      .finally(() => {
        if (this.#checking === checking) this.#checking = undefined;
      });
    return (this.#checking = checking);
  }

  async #tend(sweeps: boolean): Promise<void> {
    const some = this.#owners.keys().find((data) => existsSync(data));
    const shortage = some && (await shortageOf(some, { reserves: 1, skipsMetadata: !sweeps }));
    if (some !== undefined && shortage !== undefined) await this.#giveUp(some, shortage);
    else if (sweeps) for (const data of this.#owners.keys()) await this.#sweep(data, true);
    if (this.#owners.size > 0) return;
    clearInterval(this.#watch);
    this.#watch = undefined;
  }

  async #giveUp(inPool: string, shortage: string): Promise<void> {
    this.#warn('deleting snapshots because the pool is almost full', shortage);
    this.#holders.abort(new PoolFullError(shortage));
    this.#holders = new AbortController();
    for (const data of this.#owners.keys()) await this.#sweep(data, false);
    // Otherwise btrfs starts to free the space only with its next periodic commit.
    await btrfs(['filesystem', 'sync', inPool]);
  }

  async #sweep(data: string, keepsBases: boolean): Promise<void> {
    for (const name of await snapshotNames(data)) {
      if (!keepsBases || baseOf(name) === undefined) await this.drop(data, name);
    }
    await this.#removeUnused(inboxBeside(data).incoming);
    using _ = await this.#locks.take(['notes'], NEVER);
    const isUnused = (): boolean => this.#owners.get(data) === 0;
    if (!isUnused() || (await snapshotNames(data)).length > 0 || !isUnused()) return;
    this.#owners.delete(data);
    await this.#options.leftovers.delete('snapshots', basename(dirname(data)));
  }

  async #removeUnused(path: string): Promise<void> {
    if (this.#locks.isHeld(path)) return;
    using _ = await this.#locks.take([path], NEVER);
    await removeTree(path);
  }

  /** The checks would repeat it four times a second. */
  #warn(text: string, error: string): void {
    const nowMs = performance.now();
    if (nowMs < (this.#warnedMs.get(text) ?? -Infinity) + WARN_EVERY_MS) return;
    this.#warnedMs.set(text, nowMs);
    this.#options.log('warn', text, { error });
  }
}
