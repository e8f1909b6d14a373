/** The leases that the leader has granted in one term, and what nodes have reported about them (LEASE2, LEASE4, LEASE18). */
import { deepEqual } from '../../../../../shared/kit/deep-equal.ts';
import { renewalMsOf } from '../../../../../shared/model/data/volume-failover.ts';
import { durationMs } from '../../../../../shared/model/time.ts';
import {
  HeldLease,
  NodeLease,
  type SyncLeasesRequest,
  type SyncLeasesResponse,
  type WatchedLease,
} from '../../../../../shared/wire/gen/volume_leases.ts';
import type { VolumeLease } from '../../../../../shared/wire/gen/volume_records.ts';

/** What the committed state says about a volume, for the node that asks. */
export type LeasedVolume = {
  readonly recordId: string;
  readonly name: string;
  readonly lease: VolumeLease | undefined;
  readonly isHomeLost: boolean;
  readonly isUndecided: boolean;
  /** The node is not the home, and may still run a writer on older data. */
  readonly isSuperseded: boolean;
};

/** A writer counts as running for this many intervals after a renewal, which is less than `after`. */
const RUNNING_INTERVALS = 5;

type Entry = {
  /** No failover begins for `after` from the last grant. */
  grantedMs: number;
  /** A takeover is due `after` from the last grant, not counting those that a traffic process has failed to apply. */
  renewedMs: number;
  /** The last grant to the daemon. */
  syncedMs: number;
  /** The last request to the traffic process, and its last renewal. */
  askedMs: number;
  runningMs?: number;
  home?: { readonly leaseId: string; readonly report: HeldLease };
  readonly standbys: Map<string, WatchedLease & { readonly atMs: number }>;
};

const idsOf = (volumes: readonly LeasedVolume[]): string[] =>
  volumes.map(({ recordId }) => recordId);

export class Ledger {
  readonly #nowMs: () => number;
  readonly #beganMs: number;
  readonly #onNews: () => void;
  readonly #entries = new Map<string, Entry>();

  /** @param nowMs a monotonic clock */
  constructor(nowMs: () => number, onNews: () => void) {
    this.#nowMs = nowMs;
    this.#onNews = onNews;
    // The last leader may have granted any lease just before this term.
    this.#beganMs = nowMs();
  }

  /** Call only after a majority has confirmed this leader, since the request arrived. */
  answer(
    nodeId: string,
    request: SyncLeasesRequest,
    volumes: readonly LeasedVolume[],
  ): SyncLeasesResponse {
    const held: NodeLease[] = [];
    const watched: NodeLease[] = [];
    const grantedIds: string[] = [];
    for (const { recordId, name, lease, isHomeLost } of volumes) {
      if (lease?.homeId === nodeId) {
        held.push(NodeLease.create({ recordId, name, lease }));
        this.#noteHome(recordId, lease, request);
        if (isHomeLost || lease.takeoverId !== '') continue;
        const entry = this.#entryOf(recordId);
        entry.grantedMs = entry.renewedMs = entry.syncedMs = this.#nowMs();
        entry.runningMs = -Infinity;
        grantedIds.push(recordId);
      } else if (lease?.standbys.some((each) => each.nodeId === nodeId) === true) {
        watched.push(NodeLease.create({ recordId, name, lease }));
        this.#noteStandby(recordId, nodeId, request);
      }
    }
    const supersededIds = idsOf(volumes.filter((each) => each.isSuperseded && !each.isUndecided));
    const undecidedIds = idsOf(volumes.filter((each) => each.isUndecided));
    return { held, watched, grantedIds, supersededIds, undecidedIds };
  }

  /** Whether to ask the home's traffic process for offers now. A daemon that hangs leaves its node ready for a while. */
  beginRenewal(recordId: string, lease: VolumeLease, isHomeReady: boolean): boolean {
    const [entry, nowMs] = [this.#entryOf(recordId), this.#nowMs()];
    const intervalMs = renewalMsOf(durationMs(lease.after));
    if (isHomeReady && nowMs - entry.syncedMs < 2 * intervalMs) return false;
    if (nowMs - entry.askedMs < intervalMs) return false;
    entry.askedMs = nowMs;
    return true;
  }

  /** Whether the offers may be accepted. Call only after a majority has confirmed this leader, since they arrived. */
  grantOffers(recordId: string, { takeoverId }: VolumeLease): boolean {
    if (takeoverId !== '') return false;
    this.#entryOf(recordId).grantedMs = this.#nowMs();
    return true;
  }

  noteRunningWriter(recordId: string): void {
    const entry = this.#entryOf(recordId);
    entry.renewedMs = entry.runningMs = this.#nowMs();
  }

  /** Whether a writer's lease is being renewed without the daemon. A new leader begins with what the last one has stored. */
  hasRunningWriter(recordId: string, { writerRuns, after }: VolumeLease): boolean {
    const sinceMs =
      this.#entries.get(recordId)?.runningMs ?? (writerRuns ? this.#beganMs : -Infinity);
    return this.#nowMs() - sinceMs < RUNNING_INTERVALS * renewalMsOf(durationMs(after));
  }

  /** For how long this leader has not renewed the lease. */
  unrenewedMs(recordId: string): number {
    return this.#nowMs() - (this.#entries.get(recordId)?.renewedMs ?? this.#beganMs);
  }

  /** The home's last report, if it was made during this lease. */
  homeReport(recordId: string, lease: VolumeLease): HeldLease | undefined {
    const home = this.#entries.get(recordId)?.home;
    return home?.leaseId === lease.id ? home.report : undefined;
  }

  /** For how long no leader has granted the lease, at least. */
  quietMs(recordId: string): number {
    return this.#nowMs() - (this.#entries.get(recordId)?.grantedMs ?? this.#beganMs);
  }

  /** For how long neither a leader nor this standby has granted the lease, by the standby's last report. */
  silentMs(recordId: string, standbyId: string): number {
    const report = this.#entries.get(recordId)?.standbys.get(standbyId);
    const ofStandby =
      report === undefined ? Infinity : report.quietMs + this.#nowMs() - report.atMs;
    return Math.min(this.quietMs(recordId), ofStandby);
  }

  /** Whether the home's writers are certainly fenced, and stay so while the takeover is stored. */
  mayPromote(recordId: string, lease: VolumeLease, standbyId: string): boolean {
    const report = this.#entries.get(recordId)?.standbys.get(standbyId);
    const hasStopped = lease.takeoverId !== '' && report?.takeoverId === lease.takeoverId;
    return (
      lease.armed && hasStopped && this.silentMs(recordId, standbyId) >= durationMs(lease.after)
    );
  }

  #entryOf(recordId: string): Entry {
    return this.#entries.getOrInsertComputed(recordId, () => ({
      grantedMs: this.#beganMs,
      renewedMs: this.#beganMs,
      syncedMs: this.#beganMs,
      askedMs: -Infinity,
      standbys: new Map(),
    }));
  }

  #noteHome(recordId: string, lease: VolumeLease, { held }: SyncLeasesRequest): void {
    const entry = this.#entryOf(recordId);
    const report =
      held.find((each) => each.recordId === recordId) ??
      HeldLease.create({ recordId, isOpen: true });
    const home = { leaseId: lease.id, report };
    if (deepEqual(home, entry.home)) return;
    entry.home = home;
    this.#onNews();
  }

  #noteStandby(recordId: string, nodeId: string, { watched }: SyncLeasesRequest): void {
    const { standbys } = this.#entryOf(recordId);
    const report = watched.find((each) => each.recordId === recordId);
    const isNews = standbys.get(nodeId)?.takeoverId !== report?.takeoverId;
    if (report === undefined) standbys.delete(nodeId);
    else standbys.set(nodeId, { ...report, atMs: this.#nowMs() });
    if (isNews) this.#onNews();
  }
}
