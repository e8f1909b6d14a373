/** One node's leases: those that it holds as a volume's home, and those that it grants as a standby (LEASE1 to LEASE3). */
import { durationMs } from '../../../../../shared/model/time.ts';
import { leaseMsOf, type LeaseRequest } from '../../../../../shared/model/data/volume-failover.ts';
import type {
  NodeLease,
  NodeLeases,
  SyncLeasesResponse,
  WatchedLease,
} from '../../../../../shared/wire/gen/volume_leases.ts';

/** The writers of a volume may send packets until this time. Undefined after a restart: as long as the kernel has it. */
export type Fence = {
  readonly name: string;
  readonly untilMs: number | undefined;
  readonly leaseMs: number;
};

type Held = { readonly entry: NodeLease; readonly untilMs: number | undefined };
type Watched = { readonly entry: NodeLease; readonly quietSinceMs: number };

const CLOSED = 0;

/** Counted from before the request, so that the lease ends before any grantor's wait does. */
const endOf = ({ lease }: NodeLease, askedMs: number): number =>
  askedMs + leaseMsOf(durationMs(lease.after));

/** All times are on the node's monotonic clock. */
export class LeaseTable {
  readonly #startedMs: number;
  #held: Map<string, Held>;
  #watched: Map<string, Watched>;

  constructor({ held, watched }: NodeLeases, startedMs: number) {
    this.#startedMs = startedMs;
    this.#held = new Map(
      held.map((entry) => [
        entry.recordId,
        { entry, untilMs: entry.superseded ? CLOSED : undefined },
      ]),
    );
    // The last process may have granted a lease just before it ended.
    this.#watched = new Map(
      watched.map((entry) => [entry.recordId, { entry, quietSinceMs: startedMs }]),
    );
  }

  /** What must survive a restart. */
  get stored(): NodeLeases {
    return {
      held: Array.from(this.#held.values(), ({ entry }) => entry),
      watched: Array.from(this.#watched.values(), ({ entry }) => entry),
    };
  }

  get fences(): readonly Fence[] {
    return [...this.#held.values()].flatMap(({ entry: { name, lease, lifted }, untilMs }) =>
      lifted ? [] : { name, untilMs, leaseMs: leaseMsOf(durationMs(lease.after)) },
    );
  }

  /** The names of the volumes that are fenced only for lack of a renewal. */
  expired(nowMs: number): readonly string[] {
    return [...this.#held.values()].flatMap(({ entry, untilMs = endOf(entry, this.#startedMs) }) =>
      untilMs > nowMs || entry.lifted || entry.superseded ? [] : entry.name,
    );
  }

  /** Applies the leader's response to a request that was sent at `askedMs`. */
  sync(response: SyncLeasesResponse, askedMs: number, nowMs: number): void {
    const isUndecided = ([id]: readonly [string, unknown]): boolean =>
      response.undecidedIds.includes(id);
    const held = new Map([...this.#held].filter(isUndecided));
    const watched = new Map([...this.#watched].filter(isUndecided));
    for (const [id, { entry }] of this.#held) {
      if (response.supersededIds.includes(id))
        held.set(id, { entry: { ...entry, superseded: true, lifted: false }, untilMs: CLOSED });
    }
    for (const entry of response.held) {
      const known = this.#held.get(entry.recordId);
      // Earlier terms may have allowed a longer lease.
      const keptMs =
        known?.entry.lease.id === entry.lease.id && !known.entry.lifted ? known.untilMs : CLOSED;
      const isGranted = response.grantedIds.includes(entry.recordId);
      held.set(entry.recordId, { entry, untilMs: isGranted ? endOf(entry, askedMs) : keptMs });
    }
    for (const entry of response.watched) {
      const quietSinceMs = this.#watched.get(entry.recordId)?.quietSinceMs ?? nowMs;
      watched.set(entry.recordId, { entry, quietSinceMs });
    }
    [this.#held, this.#watched] = [held, watched];
  }

  /** Renews a lease if all of its standbys are among the nodes that have granted it. */
  renew(recordId: string, grantors: readonly string[], askedMs: number): void {
    const entry = this.#held.get(recordId)?.entry;
    if (entry === undefined || entry.superseded) return;
    if (entry.lease.standbys.every(({ nodeId }) => grantors.includes(nodeId)))
      this.#held.set(recordId, { entry, untilMs: endOf(entry, askedMs) });
  }

  /** Ends the leases that this node holds. */
  close(): void {
    for (const [id, { entry }] of this.#held) this.#held.set(id, { entry, untilMs: CLOSED });
  }

  /** A standby's response to the node `caller`. */
  grant(caller: string, { recordId, epoch }: LeaseRequest, nowMs: number): boolean {
    const entry = this.#watched.get(recordId)?.entry;
    if (entry?.lease.homeId !== caller || entry.lease.epoch !== epoch) return false;
    if (entry.lease.takeoverId !== '') return false;
    this.#watched.set(recordId, { entry, quietSinceMs: nowMs });
    return true;
  }

  /** A standby's report. It confirms a takeover only if `stored` is on disk. */
  quietTimes(isSaved: boolean, nowMs: number): readonly WatchedLease[] {
    return Array.from(this.#watched, ([recordId, { entry, quietSinceMs }]) => ({
      recordId,
      takeoverId: isSaved ? entry.lease.takeoverId : '',
      quietMs: Math.floor(nowMs - quietSinceMs),
    }));
  }

  /** Stops fencing a volume until a leader decides about it. Returns the reason if that is refused. */
  lift(name: string): string | undefined {
    const held = this.#held.values().find(({ entry }) => entry.name === name);
    if (held === undefined)
      return 'it has no fence on this node. Run the command on the node that has its data';
    const { entry } = held;
    if (entry.superseded)
      return 'another node has taken it over, and the data on this node is outdated';
    if (entry.lease.takeoverId !== '')
      return 'the leader has begun to fail it over to another node';
    this.#held.set(entry.recordId, { ...held, entry: { ...entry, lifted: true } });
    return undefined;
  }
}
