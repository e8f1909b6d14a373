/**
 * Takes this member's snapshots, selects the one to send, and receives the leader's.
 *
 * Only one is written at a time, or a local snapshot could overwrite the leader's newer one.
 */
import assert from 'node:assert/strict';
import type { Snapshot } from '../../../shared/wire/gen/raftpb.ts';
import type { Log as Logger } from '../../log.ts';
import { cutStore, readSnapshot } from '../store/entry-codec.ts';
import type { AppliedState, StateMachine } from './applied-state.ts';
import type { DurableLog, ReceivedSnapshot } from './log/durable-log.ts';
import { openSnapshot, type SnapshotSource } from './snapshot-source.ts';
import { SnapshotRequests } from './snapshot-requests.ts';

export type SnapshotPolicy = {
  /** Entries between snapshots. 0 disables snapshots, also those by size. */
  readonly interval: number;
  /** Entries that are kept before a snapshot, for slow followers. */
  readonly keep: number;
  /** Replaces `LOG_BYTES`. */
  readonly bytes?: number;
};

export type SnapshotsOptions = {
  readonly log: DurableLog;
  readonly machine: StateMachine;
  readonly applied: AppliedState;
  readonly logger: Logger;
  /** Read each time. */
  readonly every: () => SnapshotPolicy;
  readonly voters: () => readonly bigint[];
  /** Requests a call of `maybeTake` between two Readys. */
  readonly wake: () => void;
};

/**
 * A snapshot is also due after this many bytes of entries, or as many as the last snapshot has if that is more. So
 * writing snapshots costs at most about twice as much as writing the entries, however large the state is (LOG23).
 */
const LOG_BYTES = 32 * 1024 * 1024;
/** The share of that which the entries for slow followers may take. */
const KEPT_SHARE = 1 / 4;

const NO_BYTES = new Uint8Array();

/** Approximate piece size for storing a received snapshot. */
const PIECE_BYTES = 256 * 1024;

function* piecesOf(bodies: readonly Uint8Array[]): Generator<Uint8Array, void> {
  for (const body of bodies) yield* cutStore(body, PIECE_BYTES);
}

/** The index after which the log has at most `keep` entries and `keptBytes` up to `index`. */
function lastToCompact(log: DurableLog, index: number, keep: number, keptBytes: number): number {
  let bytes = 0;
  for (let at = index; at > index - keep && at >= log.firstIndex(); at -= 1) {
    bytes += log.entries(at, at + 1, Infinity)?.[0]?.data?.length ?? 0;
    if (bytes > keptBytes) return at;
  }
  return index - keep;
}

export class Snapshots {
  readonly #options: SnapshotsOptions;
  /** The index of the newest snapshot. */
  #index = 0;
  /** The applied index at the last failure. The next attempt waits a full interval from it. */
  #failedAt = 0;
  /** The applied bytes at the newest snapshot, or at the last attempt. */
  #bytesAt = 0;
  /** A member needs a snapshot that includes it, or the log grew too large during the last one. */
  #wanted = false;
  #taking: Promise<void> | undefined;
  readonly #requests = new SnapshotRequests();

  constructor(options: SnapshotsOptions) {
    this.#options = options;
  }

  /**
   * Resolves when the stored snapshot covers everything applied so far.
   * @throws if it cannot be stored, or this member is stopped
   */
  taken(): Promise<void> {
    const { applied, wake } = this.#options;
    if (this.#index >= applied.index) return Promise.resolve();
    const taken = this.#requests.wait(applied.index);
    wake();
    return taken;
  }

  /** Waits for the snapshot being written, then rejects the remaining requests. */
  async end(): Promise<void> {
    await this.#taking;
    this.failed(new Error('this member was stopped'));
  }

  failed(error: unknown): void {
    this.#requests.failed(error);
  }

  /** Opens the newest snapshot for sending. The caller must dispose of it. */
  open(): SnapshotSource {
    return openSnapshot(this.#options.log);
  }

  /**
   * The newest snapshot, if it includes all current voters; otherwise requests a new one. A member
   * rejects a snapshot that omits it. Later members cannot just be added to the metadata: the
   * receiver would apply those changes again, with a different sequence of majorities.
   */
  newest(): Snapshot | null {
    const snapshot = this.#options.log.snapshot();
    const known = new Set(snapshot?.metadata.confState.voters);
    const voters = this.#options.voters();
    if (voters.every((raftId) => known.has(raftId))) return snapshot;
    this.#wanted = true;
    return null;
  }

  /** Decodes a leader's snapshot. Resolves when no local one is being written. @throws WireError */
  async received(snapshot: Snapshot): Promise<ReceivedSnapshot> {
    const { membership, store } = readSnapshot(snapshot.data ?? NO_BYTES);
    const chunks = { [Symbol.iterator]: () => piecesOf(store) };
    const meta = { ...snapshot.metadata, ...membership };
    this.#options.logger.debug({ index: meta.index }, 'receiving a snapshot from the leader');
    await this.#taking;
    return { meta, chunks };
  }

  /** Called when the stored snapshot has been restored at startup. */
  restored(index: number): void {
    this.#index = index;
    this.#bytesAt = this.#options.applied.bytes;
    this.#requests.made(index);
  }

  /** Called when a leader's snapshot has been stored and applied. */
  installed(index: number): void {
    this.restored(index);
    this.#options.logger.debug({ index }, 'installed a snapshot from the leader');
  }

  /** Whether a snapshot is requested and can start now. */
  get isWanted(): boolean {
    if (this.#taking !== undefined || this.#options.applied.index <= this.#index) return false;
    return this.#wanted || !this.#requests.isEmpty;
  }

  /** Call only between Readys, so that a leader's snapshot cannot arrive while this one starts. */
  maybeTake(): void {
    const { applied, every, logger } = this.#options;
    const policy = every();
    const { interval, keep, bytes = LOG_BYTES } = policy;
    const last = Math.max(this.#index, this.#failedAt);
    const isDue = (interval > 0 && applied.index - last >= interval) || this.#isLarge(policy);
    if (this.#taking !== undefined || !(isDue || this.isWanted)) return;
    this.#wanted = false;
    this.#bytesAt = applied.bytes;
    this.#taking = this.#take(keep, bytes * KEPT_SHARE)
      .catch((error: unknown) => {
        logger.error({ error }, 'cannot create a raft snapshot');
        this.#failedAt = applied.index;
        this.#requests.failed(error);
      })
      .finally(() => {
        this.#taking = undefined;
        this.#requests.made(this.#index);
        // No further Ready may follow the entries that were applied meanwhile.
        this.#wanted ||= this.#isLarge(policy);
        if (this.isWanted) this.#options.wake();
      });
  }

  #isLarge({ interval, bytes = LOG_BYTES }: SnapshotPolicy): boolean {
    const { applied, log } = this.#options;
    return interval > 0 && applied.bytes - this.#bytesAt >= Math.max(bytes, log.snapshotBytes());
  }

  async #take(keep: number, keptBytes: number): Promise<void> {
    const { log, machine, logger, applied } = this.#options;
    const { index } = applied;
    const term = log.term(index);
    assert(term !== null, 'the last applied entry must be in the raft log');
    logger.debug({ index }, 'creating a raft snapshot');
    await log.saveSnapshot(applied.describe(term), machine.snapshot());
    this.#index = index;
    const last = lastToCompact(log, index, keep, keptBytes);
    logger.debug({ index: last }, 'compacting the raft log');
    await log.compact(last);
  }
}
