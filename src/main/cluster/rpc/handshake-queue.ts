/**
 * Accepted connections that wait for their TLS handshake.
 *
 * A handshake takes this thread about a millisecond. When thousands of nodes reconnect at once,
 * only a few handshakes start per event-loop iteration, so that connected clients still get
 * responses. Concurrent handshakes are limited too, because the work for a client that times out is
 * wasted and its retry adds more. A slow handshake is the client's fault and stops counting towards
 * that limit.
 *
 * Each handshake leads to several calls. New handshakes therefore wait behind the members' queued calls; otherwise that
 * queue would grow until every registration timed out.
 *
 * Node accepts one connection per iteration, the oldest. If each handshake started immediately, the
 * rest would wait in the kernel, and once that wait exceeds the clients' timeout, no handshake
 * would ever succeed. So iterations only accept connections until one brings none.
 *
 * The queue is LIFO, because the oldest client will soon time out and retry. A connection that has
 * certainly timed out is closed without a handshake.
 *
 * An address with many unauthenticated connections waits behind all others. It still gets every handshake that they
 * leave, because thousands of nodes may share one address.
 */

export const HANDSHAKES = {
  /** Handshakes that begin in one turn. */
  perTurn: 8,
  /** Maximum consecutive accept-only turns, so that handshakes are never starved. */
  acceptTurnsMax: 64,
  /** Maximum concurrent handshakes. */
  atOnceMax: 128,
  /** Unauthenticated connections of one address, above which its new ones wait behind the others. */
  fewMax: 8,
  /** A longer handshake stops counting towards the limit: its client is slow or gone. */
  slowMs: 500,
  /**
   * An agent allows five seconds to open a session. In a burst, the handshake and registration take
   * as long as the wait, so one that starts later would time out.
   */
  waitMaxMs: 2500,
  /** A dropped client retries within this time, which is the agent's maximum backoff. */
  returnMs: 8000,
  /** How much of an overload one member's handshake accounts for. */
  perMemberMs: 250,
} as const;

/** What the queue needs of a socket. */
type Closable = { readonly destroyed: boolean; destroy(): unknown };

type Queued<Socket> = { readonly socket: Socket; readonly atMs: number };

/** The event loop and its clock; `after` returns a cancel function. */
type Turns = {
  readonly nowMs: () => number;
  readonly nextTurn: (run: () => void) => unknown;
  readonly after: (run: () => void, delayMs: number) => () => void;
};

const REAL: Turns = {
  nowMs: () => performance.now(),
  nextTurn: setImmediate,
  after: (run, delayMs) => {
    const timer = setTimeout(run, delayMs);
    return () => clearTimeout(timer);
  },
};

export class HandshakeQueue<Socket extends Closable> {
  readonly #begin: (socket: Socket) => void;
  readonly #afterCalls: (run: () => void) => void;
  readonly #turns: Turns;
  /** From addresses with few connections, and with many. Oldest first. */
  #ofFew: Queued<Socket>[] = [];
  #ofMany: Queued<Socket>[] = [];
  /** Handshakes in progress and their start times, oldest first. */
  readonly #underWay = new Map<Socket, number>();
  #turnIsBooked = false;
  #awaitsCalls = false;
  /** Whether connections arrived since the last turn. */
  #hasCome = false;
  #acceptTurns = 0;
  /** When stale connections were last closed. */
  #turnedAwayAtMs = -Infinity;
  /** Until when members' handshakes account for an overload. */
  #membersUntilMs: number;
  /** Cancels the timer for the oldest handshake becoming slow. */
  #cancelWake: (() => void) | undefined;

  /** `begin` starts the handshake of a connection; `ended` must follow. `afterCalls` waits for the queued calls. */
  constructor(
    begin: (socket: Socket) => void,
    afterCalls: (run: () => void) => void,
    turns: Turns = REAL,
  ) {
    this.#afterCalls = afterCalls;
    this.#begin = begin;
    this.#turns = turns;
    this.#membersUntilMs = turns.nowMs() + HANDSHAKES.returnMs;
  }

  /** Queues a new connection, from which nothing has been read. `ofAddress` counts its address's unauthenticated ones. */
  add(socket: Socket, ofAddress = 1): void {
    (ofAddress > HANDSHAKES.fewMax ? this.#ofMany : this.#ofFew).push({
      socket,
      atMs: this.#turns.nowMs(),
    });
    this.#hasCome = true;
    this.#scheduleTurn();
  }

  /** Called when a handshake or its connection ends for any reason, even before it began. */
  ended(socket: Socket): void {
    if (this.#underWay.delete(socket) && this.#waiting > 0) this.#scheduleTurn();
  }

  /** Whether the listener is overloaded: connections are queued, or were recently dropped. */
  get isBehind(): boolean {
    if (this.#waiting > 0) return true;
    return this.#turns.nowMs() - this.#turnedAwayAtMs < HANDSHAKES.returnMs;
  }

  /** Called when a handshake has shown a current node's certificate. */
  memberCame(): void {
    const nowMs = this.#turns.nowMs();
    const untilMs = Math.max(this.#membersUntilMs, nowMs) + HANDSHAKES.perMemberMs;
    this.#membersUntilMs = Math.min(untilMs, nowMs + HANDSHAKES.returnMs);
  }

  /**
   * Whether the listener is overloaded while many members connect. That postpones the detection of failed nodes, which
   * strangers must not be able to do, even if a member connects now and then.
   */
  get delaysMembers(): boolean {
    return this.isBehind && this.#turns.nowMs() < this.#membersUntilMs;
  }

  /** Closes the queued connections. */
  clear(): void {
    for (const { socket } of [...this.#ofFew.splice(0), ...this.#ofMany.splice(0)])
      socket.destroy();
    this.#cancelWake?.();
    this.#cancelWake = undefined;
  }

  get #waiting(): number {
    return this.#ofFew.length + this.#ofMany.length;
  }

  /** Starts this turn's handshakes. */
  #work(): void {
    // A flood makes turns long. The few connections that it has delayed are cheap to serve, even if they are late.
    const isDelayedByFlood = this.#ofMany.length > 0 && this.#ofFew.length <= HANDSHAKES.perTurn;
    if (!isDelayedByFlood) this.#ofFew = this.#withoutStale(this.#ofFew);
    this.#ofMany = this.#withoutStale(this.#ofMany);
    this.#forgetSlow();
    let left: number = HANDSHAKES.perTurn;
    while (left > 0 && this.#underWay.size < HANDSHAKES.atOnceMax) {
      const next = this.#ofFew.pop() ?? this.#ofMany.pop();
      if (next === undefined) return;
      if (next.socket.destroyed) continue;
      left -= 1;
      this.#underWay.set(next.socket, this.#turns.nowMs());
      this.#begin(next.socket);
    }
    if (this.#waiting === 0) return;
    if (this.#underWay.size < HANDSHAKES.atOnceMax) this.#scheduleTurn();
    else this.#scheduleWake();
  }

  #forgetSlow(): void {
    const sinceMs = this.#turns.nowMs() - HANDSHAKES.slowMs;
    for (const [socket, beganMs] of this.#underWay) {
      if (beganMs > sinceMs) return;
      this.#underWay.delete(socket);
    }
  }

  #scheduleTurn(): void {
    if (this.#turnIsBooked) return;
    this.#turnIsBooked = true;
    this.#turns.nextTurn(() => this.#onTurn());
  }

  #onTurn(): void {
    this.#turnIsBooked = false;
    if (this.#hasCome && this.#acceptTurns < HANDSHAKES.acceptTurnsMax) {
      this.#hasCome = false;
      this.#acceptTurns += 1;
      this.#scheduleTurn();
      return;
    }
    this.#hasCome = false;
    this.#acceptTurns = 0;
    this.#workAfterCalls();
  }

  #workAfterCalls(): void {
    if (!this.#awaitsCalls) {
      this.#awaitsCalls = true;
      this.#afterCalls(() => {
        this.#awaitsCalls = false;
        this.#work();
      });
    }
    // However long the calls take, a few handshakes begin: one may be another manager's.
    if (this.#awaitsCalls)
      this.#cancelWake ??= this.#turns.after(() => this.#onWake(), HANDSHAKES.slowMs);
  }

  /** At the limit, wakes up when the oldest handshake becomes slow. */
  #scheduleWake(): void {
    const [oldestMs] = this.#underWay.values();
    if (this.#cancelWake !== undefined || oldestMs === undefined) return;
    const delayMs = Math.max(1, oldestMs + HANDSHAKES.slowMs - this.#turns.nowMs());
    this.#cancelWake = this.#turns.after(() => this.#onWake(), delayMs);
  }

  #onWake(): void {
    this.#cancelWake = undefined;
    this.#work();
  }

  /** Also forgets the connections that the listener has closed for lack of memory. */
  #withoutStale(queue: readonly Queued<Socket>[]): Queued<Socket>[] {
    const nowMs = this.#turns.nowMs();
    for (const { socket, atMs } of queue) {
      if (atMs >= nowMs - HANDSHAKES.waitMaxMs) break;
      socket.destroy();
    }
    const open = queue.filter(({ socket }) => !socket.destroyed);
    if (open.length < queue.length) this.#turnedAwayAtMs = nowMs;
    return open;
  }
}
