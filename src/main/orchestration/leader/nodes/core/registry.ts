/**
 * Tracks node sessions and heartbeat deadlines. It is pure, and a heartbeat needs no timer or store
 * write.
 *
 * A node is *registered* (it has a session and a heartbeat deadline), *awaited* (after a leader
 * change; it has twice as long to reconnect), *restarting* (it announced a restart and has a
 * minute) or *down* (its tasks are orphaned after a day).
 */
import assert from 'node:assert/strict';

/** Periods and limits. */
export const NODES = {
  heartbeatPeriodMs: 5000,
  /** Maximum jitter of the period, in either direction. */
  heartbeatSpreadMs: 500,
  /** Multiplies the period while the manager is overloaded. */
  stretchBehind: 2,
  graceFactor: 3,
  graceFactorUnknown: 6,
  /**
   * From the report that a host is silent. With the time that the peers need, all nodes that were cut off with it have
   * missed a heartbeat by then, so that they can be held together.
   */
  graceFactorSilentHost: 1.5,
  /** The least time in which peers find a host silent. */
  peersNoticeMs: 1500,
  restartGraceMs: 60_000,
  orphanAfterMs: 24 * 3600 * 1000,
  rateLimitCount: 3,
  rateLimitPeriodMs: 8000,
  /** Above this size a cluster is large. A manager finishes this many handshakes at once before any of them times out. */
  largeAbove: 200,
} as const;

/** The time over which nodes spread their attempts to reconnect (HBT13). */
const RECONNECT_WINDOW = {
  /** About what a handshake and a registration take a slow manager. */
  perNodeMs: 2.5,
  /** Two windows fit into the time for which a Docker Engine as leader awaits a node. */
  periodsMax: 2.5,
} as const;

type Presence =
  | {
      readonly state: 'registered';
      readonly sessionId: string;
      deadlineMs: number;
      /** Halfway to the deadline; after this the node has missed a heartbeat. */
      silentFromMs: number;
      /** Its earlier deadline as an awaited node; 0 if none, or after a heartbeat. */
      awaitedUntilMs: number;
      /** The reconnect window that the node was last given. The cluster's may have shrunk since. */
      windowMs: number;
    }
  | { readonly state: 'awaited'; readonly deadlineMs: number; readonly silentFromMs: number }
  | { readonly state: 'restarting'; readonly deadlineMs: number }
  | { readonly state: 'down'; readonly orphanAtMs: number };

/**
 * A node's liveness: *fine*; *new* to this leader; *lost* (its heartbeats stopped); *missing* (it
 * did not reconnect after a leader change); *notRestarted* (it stopped and did not start again);
 * *gone* (down for so long that its tasks are orphaned).
 */
export type Verdict = 'new' | 'fine' | 'lost' | 'missing' | 'notRestarted' | 'gone';

/** The nodes that should be sending heartbeats: IDs of the silent ones, and a count of the rest. */
export type Census = { readonly silent: readonly string[]; readonly responsive: number };

/** What shows, apart from heartbeats, that a node has failed. */
export type Evidence = {
  readonly silentHosts: ReadonlySet<string>;
  readonly lostLeader: string | undefined;
};

export type Registration =
  | { readonly ok: true }
  /** The node has just registered three times, each within eight seconds of the last. */
  | { readonly ok: false; readonly reason: 'rate-limited' };

export class Registry {
  readonly #nodes = new Map<string, Presence>();
  readonly #attempts = new Map<string, { count: number; lastMs: number }>();
  /** A minimum deadline per node, which later heartbeats and sessions do not shorten. */
  readonly #excusedUntilMs = new Map<string, number>();
  /** Since when the nodes' peers have reported their hosts as silent. */
  #silentSinceMs = new Map<string, number>();
  #lostLeader: string | undefined;
  #periodMs: number = NODES.heartbeatPeriodMs;
  /** A lower bound on all deadlines; they are not scanned before it. */
  #nextDueMs = Infinity;
  /** When expired attempts were last deleted. */
  #sweptMs = 0;

  /** Sets the heartbeat period, effective from each node's next heartbeat. */
  setPeriod(periodMs: number): void {
    assert(periodMs > 0, 'the heartbeat period must be positive');
    this.#periodMs = periodMs;
  }

  get reconnectWindowMs(): number {
    const { perNodeMs, periodsMax } = RECONNECT_WINDOW;
    const { size } = this.#nodes;
    if (size <= NODES.largeAbove) return 0;
    return Math.ceil(Math.min(size * perNodeMs, this.#periodMs * periodsMax));
  }

  /** How long a node with a session may be silent. */
  get timeoutMs(): number {
    return this.#periodMs * NODES.graceFactor + this.reconnectWindowMs;
  }

  /** Awaits a stored node that was not down when this term began. */
  expect(nodeId: string, nowMs: number): void {
    const deadlineMs = nowMs + this.#periodMs * NODES.graceFactorUnknown;
    const silentFromMs = halfWay(nowMs, deadlineMs);
    this.#nodes.set(nodeId, { state: 'awaited', deadlineMs, silentFromMs });
    this.#checkFrom(deadlineMs);
  }

  /** Ends the session of a restarting node. It gets at least as long as an awaited node. */
  restarting(nodeId: string, nowMs: number): void {
    const graceMs = Math.max(NODES.restartGraceMs, this.#periodMs * NODES.graceFactorUnknown);
    this.#nodes.set(nodeId, { state: 'restarting', deadlineMs: nowMs + graceMs });
    this.#checkFrom(nowMs + graceMs);
  }

  /** Gives a restart's grace period to a node that may lose its session at any moment. */
  excuse(nodeId: string, nowMs: number): void {
    this.#excusedUntilMs.set(nodeId, nowMs + NODES.restartGraceMs);
  }

  /** Replaces the evidence, which shortens the deadlines of the nodes that it names (HBT11, HBT12). */
  corroborate({ silentHosts, lostLeader }: Evidence, nowMs: number): void {
    const before = this.#silentSinceMs;
    this.#silentSinceMs = new Map([...silentHosts].map((id) => [id, before.get(id) ?? nowMs]));
    this.#lostLeader = lostLeader;
    for (const nodeId of lostLeader === undefined ? silentHosts : [...silentHosts, lostLeader]) {
      const presence = this.#nodes.get(nodeId);
      if (presence !== undefined) this.#checkFrom(this.#dueMs(nodeId, presence));
    }
  }

  /** A node known to be down. */
  down(nodeId: string, nowMs: number): void {
    const orphanAtMs = nowMs + NODES.orphanAfterMs;
    this.#nodes.set(nodeId, { state: 'down', orphanAtMs });
    this.#checkFrom(orphanAtMs);
  }

  #checkFrom(dueMs: number): void {
    this.#nextDueMs = Math.min(this.#nextDueMs, dueMs);
  }

  /**
   * Counts a registration attempt against the rate limit. A refused attempt does not extend the
   * eight-second window, so a node that keeps retrying is admitted when it ends.
   */
  admit(nodeId: string, nowMs: number): Registration {
    const last = this.#attempts.get(nodeId);
    if (last === undefined || nowMs - last.lastMs > NODES.rateLimitPeriodMs) {
      this.#attempts.set(nodeId, { count: 1, lastMs: nowMs });
      return { ok: true };
    }
    last.count += 1;
    if (last.count > NODES.rateLimitCount) return { ok: false, reason: 'rate-limited' };
    last.lastMs = nowMs;
    return { ok: true };
  }

  /** Opens a session, replacing the node's previous one. */
  register(nodeId: string, sessionId: string, nowMs: number): void {
    const awaitedUntilMs = awaitedUntil(this.#nodes.get(nodeId));
    const deadlineMs = this.#deadline(nowMs);
    const silentFromMs = halfWay(nowMs, deadlineMs);
    this.#nodes.set(nodeId, {
      state: 'registered',
      sessionId,
      deadlineMs,
      silentFromMs,
      awaitedUntilMs,
      windowMs: this.reconnectWindowMs,
    });
    this.#checkFrom(deadlineMs);
  }

  /**
   * Called when the node closes this session. If it sent no heartbeat, its earlier deadline applies
   * again: when thousands reconnect at once, some time out before the response and retry.
   */
  left(nodeId: string, sessionId: string): void {
    const presence = this.#nodes.get(nodeId);
    if (presence?.state !== 'registered' || presence.sessionId !== sessionId) return;
    presence.deadlineMs = Math.max(presence.deadlineMs, presence.awaitedUntilMs);
  }

  #deadline(nowMs: number, stretch = 1): number {
    return nowMs + this.#periodMs * stretch * NODES.graceFactor;
  }

  /** Checks that this is the node's current session. */
  check(nodeId: string, sessionId: string): 'ok' | 'not-registered' | 'session-invalid' {
    const presence = this.#nodes.get(nodeId);
    if (presence?.state !== 'registered') return 'not-registered';
    return presence.sessionId === sessionId ? 'ok' : 'session-invalid';
  }

  /**
   * Records a registered node's heartbeat and returns the delay until its next one. An overloaded
   * manager passes `stretch` to multiply both the period and the deadline.
   */
  beat(nodeId: string, nowMs: number, randBelow: (limit: number) => number, stretch = 1): number {
    const presence = this.#nodes.get(nodeId);
    assert(presence?.state === 'registered', 'heartbeat from an unregistered node');
    presence.deadlineMs = this.#deadline(nowMs, stretch);
    presence.silentFromMs = halfWay(nowMs, presence.deadlineMs);
    // The deadline may be earlier than before, if the stretch or the period has decreased.
    this.#checkFrom(presence.deadlineMs);
    presence.awaitedUntilMs = 0;
    presence.windowMs = this.reconnectWindowMs;
    const periodMs = this.#periodMs * stretch;
    const spreadMs = Math.min(NODES.heartbeatSpreadMs, Math.floor(periodMs / 10));
    return periodMs - spreadMs + randBelow(2 * spreadMs + 1);
  }

  /** Forgets a node that was deleted. */
  forget(nodeId: string): void {
    this.#nodes.delete(nodeId);
    this.#attempts.delete(nodeId);
    this.#excusedUntilMs.delete(nodeId);
  }

  /** The nodes whose deadline has passed. */
  due(nowMs: number): readonly string[] {
    if (nowMs - this.#sweptMs > NODES.rateLimitPeriodMs) this.#sweepAttempts(nowMs);
    if (nowMs < this.#nextDueMs) return [];
    this.#nextDueMs = Infinity;
    const due: string[] = [];
    for (const [nodeId, presence] of this.#nodes) {
      const dueMs = this.#dueMs(nodeId, presence);
      if (dueMs <= nowMs) due.push(nodeId);
      this.#checkFrom(dueMs);
    }
    return due;
  }

  /** @param ownId the leader's own node, excluded because its heartbeats need no network */
  census(ownId: string, nowMs: number): Census {
    const silent: string[] = [];
    let responsive = 0;
    for (const [nodeId, presence] of this.#nodes) {
      if (nodeId === ownId || presence.state === 'down' || presence.state === 'restarting')
        continue;
      if (nowMs >= presence.silentFromMs) silent.push(nodeId);
      else responsive += 1;
    }
    return { silent, responsive };
  }

  judge(nodeId: string, nowMs: number): Verdict {
    const presence = this.#nodes.get(nodeId);
    if (presence === undefined) return 'new';
    if (nowMs < this.#dueMs(nodeId, presence)) return 'fine';
    return OVERDUE[presence.state];
  }

  #dueMs(nodeId: string, presence: Presence): number {
    if (presence.state === 'down') return presence.orphanAtMs;
    const windowMs = presence.state === 'registered' ? presence.windowMs : this.reconnectWindowMs;
    const deadlineMs = Math.min(
      presence.deadlineMs + windowMs,
      this.#earlyDeadlineMs(nodeId, presence),
    );
    return Math.max(deadlineMs, this.#excusedUntilMs.get(nodeId) ?? -Infinity);
  }

  #earlyDeadlineMs(nodeId: string, presence: Presence): number {
    if (presence.state !== 'registered' && presence.state !== 'awaited') return Infinity;
    const reportedMs = this.#silentSinceMs.get(nodeId) ?? Infinity;
    if (presence.state === 'awaited' && nodeId === this.#lostLeader) {
      return Math.min(presence.silentFromMs, reportedMs + this.#periodMs);
    }
    const graceMs = this.#periodMs * NODES.graceFactorSilentHost - NODES.peersNoticeMs;
    return Math.max(presence.silentFromMs, reportedMs + graceMs);
  }

  #sweepAttempts(nowMs: number): void {
    this.#sweptMs = nowMs;
    for (const [nodeId, { lastMs }] of this.#attempts) {
      if (nowMs - lastMs > NODES.rateLimitPeriodMs) this.#attempts.delete(nodeId);
    }
  }

  get periodMs(): number {
    return this.#periodMs;
  }

  /** Whether this node has a session, and no other node is known. */
  isAlone(nodeId: string): boolean {
    return this.#nodes.size === 1 && this.isRegistered(nodeId);
  }

  isRegistered(nodeId: string): boolean {
    return this.#nodes.get(nodeId)?.state === 'registered';
  }

  /** IDs of the nodes with a session. */
  registered(): string[] {
    return [...this.#nodes].filter(([, p]) => p.state === 'registered').map(([id]) => id);
  }
}

const OVERDUE = {
  registered: 'lost',
  awaited: 'missing',
  restarting: 'notRestarted',
  down: 'gone',
} as const;

const halfWay = (fromMs: number, toMs: number): number => (fromMs + toMs) / 2;

function awaitedUntil(presence: Presence | undefined): number {
  if (presence?.state === 'awaited' || presence?.state === 'restarting') return presence.deadlineMs;
  return presence?.state === 'registered' ? presence.awaitedUntilMs : 0;
}
