/** Finds out whether the disk with the engine's volumes has failed, by writing to it (EXC7 to EXC11). */
import { randomBytes } from 'node:crypto';
import { constants, readFileSync } from 'node:fs';
import { open, realpath, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { run } from '../../../../shared/host/run.ts';
import { SilenceError, within } from '../../../../shared/kit/async-streams.ts';
import { codeOf, isDiskFailure, whyOf } from '../../../../shared/kit/why.ts';
import { ownMounts } from '../container-sockets/mount-table.ts';

/** Beside the volumes. Docker takes only directories there for volumes. */
export const PROBE_FILE = '.skein-probe';
const BLOCK_BYTES = 4096;
/** A killed process that waits for a disk does not end, and another would wait beside it. */
const NEVER_MS = 2 ** 31 - 1;

export const PROBE_TIMING = {
  periodMs: 5000,
  /** While a write has failed or is pending. */
  retryMs: 1000,
  errorMs: 4000,
  /** From then on, a pending write is also tried in another process. */
  slowMs: 10_000,
  stallMs: 30_000,
  /** For a device that completes other writes. */
  busyMs: 300_000,
};

/** The operations on a disk. */
export type Disk = {
  /** Resolves when the device has the data. */
  readonly write: (file: string) => Promise<void>;
  /** The same, without this process's thread pool, which another disk may have blocked. */
  readonly writeApart: (file: string) => Promise<unknown>;
  /** A count of the device's completed writes; undefined if it has none. */
  readonly progress: () => string | undefined;
};

/** A read-only mount of a writable file system, as in a container or a hardened unit, says nothing about the disk. */
async function isOnlyMountedReadOnly(directory: string): Promise<boolean> {
  const path = `${await realpath(directory)}/`;
  const above = (await ownMounts()).filter(({ mountPoint }) =>
    path.startsWith(join(mountPoint, '/')),
  );
  const mount = above.toSorted((a, b) => a.mountPoint.length - b.mountPoint.length).at(-1);
  return mount?.isReadOnlyView === true;
}

export function hostDisk(): Disk {
  let device: bigint | undefined;
  return {
    write: async (file) => {
      const { O_WRONLY, O_CREAT, O_DSYNC, O_NOFOLLOW } = constants;
      try {
        ({ dev: device } = await stat(dirname(file), { bigint: true }));
        // It is closed each time, so that the file system can be unmounted.
        await using handle = await open(file, O_WRONLY | O_CREAT | O_DSYNC | O_NOFOLLOW, 0o600);
        await handle.write(randomBytes(BLOCK_BYTES));
      } catch (error) {
        if (codeOf(error) !== 'EROFS' || !(await isOnlyMountedReadOnly(dirname(file)))) throw error;
      }
    },
    writeApart: (file) => {
      const block = ['if=/dev/urandom', `bs=${BLOCK_BYTES}`, 'count=1'];
      return run('dd', [...block, `of=${file}`, 'conv=notrunc,fsync'], { timeoutMs: NEVER_MS });
    },
    progress: () => {
      if (device === undefined) return undefined;
      const major = (device >> 8n) & 0xfffn;
      const minor = (device & 0xffn) | ((device >> 12n) & 0xfff00n);
      try {
        return readFileSync(`/sys/dev/block/${major}:${minor}/stat`, 'utf8').trim().split(/ +/)[4];
      } catch {
        // Btrfs, ZFS and network file systems have no such device.
        return undefined;
      }
    },
  };
}

export type DiskProbeOptions = {
  /** Docker's data root; undefined if this process cannot see it. Rejects while the engine is down. */
  readonly findRoot: () => Promise<string | undefined>;
  /** Called when `failure` has been set or cleared. */
  readonly onChange: () => void;
  readonly signal: AbortSignal;
  readonly disk?: Disk;
  readonly timing?: typeof PROBE_TIMING;
};

export class DiskProbe {
  /** Such as `cannot write to /var/lib/docker/volumes: i/o error`. */
  failure: string | undefined;
  /** Resolves after the first attempt, unless that is slow. A node that restarts on a failed disk must not look recovered. */
  readonly started: Promise<unknown>;
  readonly #options: Required<DiskProbeOptions>;
  #directory: string | undefined;
  #hasAsked = false;
  #hasWritten = false;
  #failingSinceMs: number | undefined;
  #second: Promise<unknown> | undefined;

  constructor(options: DiskProbeOptions) {
    this.#options = { disk: hostDisk(), timing: PROBE_TIMING, ...options };
    const first = this.#attempt();
    this.started = Promise.allSettled([within(this.#options.timing.retryMs, first)]);
    void first.then(() => this.#watch());
  }

  /** Call when the engine has restarted, perhaps with another data root. */
  forgetRoot(): void {
    this.#hasAsked = false;
  }

  /** One attempt at a time, so that a stalled disk blocks one thread of the pool. */
  async #watch(): Promise<void> {
    const { signal, timing } = this.#options;
    while (!signal.aborted) {
      const isSuspect = this.#failingSinceMs !== undefined && this.failure === undefined;
      const ms = isSuspect ? timing.retryMs : timing.periodMs;
      if (await sleep(ms, true, { signal }).catch(() => false)) await this.#attempt();
    }
  }

  async #attempt(): Promise<void> {
    // Its data root may have been moved.
    const isCurrent =
      (!this.#hasAsked || this.#failingSinceMs !== undefined) && (await this.#ask());
    const directory = this.#directory;
    if (directory === undefined) return;
    try {
      await this.#write(directory);
      this.#hasWritten = true;
    } catch (error) {
      // The mount of a detached disk is removed, while the engine keeps running.
      const isGone = codeOf(error) === 'ENOENT' && this.#hasWritten;
      if (isGone || isDiskFailure(error)) {
        const nowMs = performance.now();
        const hasLasted = nowMs - (this.#failingSinceMs ??= nowMs) >= this.#options.timing.errorMs;
        if ((hasLasted || !this.#hasWritten) && (isCurrent || !isGone))
          this.#set(`cannot write to ${directory}: ${whyOf(error)}`);
        return;
      }
      // A full disk, or one that this user may not write to, has responded.
    }
    if (this.#options.signal.aborted) return;
    this.#failingSinceMs = undefined;
    this.#set(undefined);
  }

  /** Returns whether the engine has responded. Its outage is reported separately. */
  async #ask(): Promise<boolean> {
    const [result] = await Promise.allSettled([this.#options.findRoot()]);
    if (result.status === 'rejected') return false;
    this.#hasAsked = true;
    if (result.value !== undefined) this.#directory = join(result.value, 'volumes');
    return true;
  }

  /** Waits for the write however long it takes, and reports a stall meanwhile. */
  async #write(directory: string): Promise<void> {
    const { disk, timing, signal } = this.#options;
    const file = join(directory, PROBE_FILE);
    const pending = disk.write(file);
    // Counted in steps, so that time in which this process did not run is left out.
    let [pendingMs, idleMs] = [0, 0];
    let progress: string | undefined;
    const onWritten = (): void => {
      [pendingMs, idleMs] = [0, 0];
      this.#set(undefined);
    };
    while (!signal.aborted) {
      try {
        return await within(timing.retryMs, pending);
      } catch (error) {
        if (!(error instanceof SilenceError)) throw error;
      }
      const before = progress;
      progress = disk.progress();
      pendingMs += timing.retryMs;
      idleMs = progress === before ? idleMs + timing.retryMs : 0;
      if (idleMs >= timing.stallMs || pendingMs >= timing.busyMs)
        this.#set(`cannot write to ${directory}: the disk does not respond`);
      if (pendingMs < timing.slowMs || this.#second !== undefined) continue;
      // Only its success counts: the pending write has the more precise error.
      this.#second = disk
        .writeApart(file)
        .then(onWritten, () => Promise.allSettled([pending]))
        .finally(() => (this.#second = undefined));
    }
  }

  #set(failure: string | undefined): void {
    if ((failure === undefined) === (this.failure === undefined)) return;
    this.failure = failure;
    if (!this.#options.signal.aborted) this.#options.onChange();
  }
}
