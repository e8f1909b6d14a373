/** Captures a pooled volume as a read-only snapshot (VND30, VND31). */
import { btrfs, snapshot } from '../../../shared/host/pool/btrfs.ts';
import { failureOf, run } from '../programs.ts';
import { type Mark, markNow, thresholdOf } from '../survey.ts';
import type { CaptureRequest } from '../tools.ts';
import { type Held, refuseNested, type SnapshotStore } from './store.ts';

export class VolumeSnapshot implements Held {
  /** The volume's `_data`. */
  readonly source: string;
  readonly path: string;
  readonly lost: AbortSignal;
  /** A snapshot writes out the volume's pages, so each later write changes a ctime. */
  mark: Mark = markNow();
  readonly #held: Held;
  readonly #isBackup: boolean;

  private constructor(source: string, held: Held, isBackup: boolean) {
    this.source = source;
    this.path = held.path;
    this.lost = held.lost;
    this.#held = held;
    this.#isBackup = isBackup;
  }

  /** Does all that need not be in a pause. `take` and `finish` must follow. @throws PoolFullError */
  static async prepare(
    store: SnapshotStore,
    source: string,
    purpose: CaptureRequest['purpose'],
    signal: AbortSignal,
  ): Promise<VolumeSnapshot> {
    const held = await store.reserve(source, purpose, signal);
    return new VolumeSnapshot(source, held, purpose === 'backup');
  }

  /** It cannot be aborted: the kernel would still create the snapshot. */
  async take(): Promise<void> {
    this.mark = markNow();
    await snapshot(this.source, this.path, { readOnly: !this.#isBackup });
  }

  /** @throws NoSnapshotError if the snapshot lacks a part of the volume */
  async finish(signal: AbortSignal): Promise<void> {
    await refuseNested(this.source);
    if (!this.#isBackup) return;
    await this.#touchRecent(signal);
    await btrfs(['property', 'set', '-ts', this.path, 'ro', 'true']);
  }

  [Symbol.asyncDispose](): PromiseLike<void> {
    return this.#held[Symbol.asyncDispose]();
  }

  /**
   * A write during the snapshot may be in it with its ctime but without its data. restic would take that file for
   * unchanged in the next backup, so it gets a ctime that the volume's file never has.
   */
  async #touchRecent(signal: AbortSignal): Promise<void> {
    const since = `@${(thresholdOf(this.mark) / 1000).toFixed(3)}`;
    const touch = ['-exec', 'touch', '-ca', '--', '{}', '+'];
    // An immutable or append-only file cannot have been overwritten.
    const ignores = /^touch: .*: Operation not permitted$/m;
    const args = [this.path, '-type', 'f', '-newerct', since, ...touch];
    const exit = await run('find', args, { signal, ignores, lowPriority: true });
    if (exit.code !== 0 && (exit.code !== 1 || exit.errors !== '')) throw failureOf('find', exit);
  }
}
