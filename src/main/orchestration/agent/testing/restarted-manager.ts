/**
 * A model of a large cluster's only manager from the moment that it is killed, in virtual time. Its queues of
 * handshakes and calls, and its deadlines, are the real ones. They run on a modelled event loop, on which each
 * piece of work takes a fixed time.
 */
import { Agenda } from '../../../../shared/kit/agenda.ts';
import { backoffMs } from '../../../../shared/kit/backoff.ts';
import { Random } from '../../../../shared/kit/random.ts';
import { HandshakeQueue } from '../../../cluster/rpc/handshake-queue.ts';
import { RequestQueue, TURN_MS } from '../../../cluster/rpc/request-queue.ts';
import { NODES, Registry } from '../../leader/nodes/core/registry.ts';
import { RESPONSIVE_TIME, ResponsiveTime } from '../../leader/nodes/core/responsive-time.ts';
import { SESSION } from '../session.ts';

/** The manager's time for each piece of work. A handshake has two such steps, and a new session makes 12 calls. */
const COST_MS = { accept: 0.1, handshakeStep: 0.7, register: 0.8, heartbeat: 0.25 } as const;
const CALLS_PER_SESSION = 12;
const ROUND_TRIP_MS = 20;
/** Until the new process listens. */
const START_MS = 1500;
/** The kernel ignores further connections. */
const BACKLOG = 4096;
const LINK = { timeoutMs: 10_000, redial: { firstMs: 500, maxMs: 8000 } } as const;
const GIVE_UP_MS = 600_000;

/** A node's delay after a failed attempt that has taken this long. */
type Delay = (attemptMs: number) => number;

export type Pacing = (windowMs: number, randBelow: (limit: number) => number) => Delay;

export type Restart = {
  readonly nodes: number;
  /** The nodes take turns to use these. */
  readonly pacings: readonly Pacing[];
  /** The manager's time for loading its state, and then for starting its controllers. */
  readonly loadMs: number;
  readonly controllersMs: number;
  /** The manager's time for the calls of one new session. */
  readonly sessionMs: number;
  /** Connections from one address without a certificate. */
  readonly strangersPerSecond?: number;
};

export type Outcome = {
  /** From the kill until the last node has its assignments. */
  readonly backMs: number;
  /** The part of that in which the manager had nothing to do. */
  readonly idleMs: number;
  /** How many nodes have missed their deadline. */
  readonly down: number;
};

type Client = {
  readonly timeoutMs: number;
  readonly isStranger?: boolean;
  readonly onHandshake: (connection: Connection) => void;
  readonly onFailure: (atMs: number) => void;
};

type Connection = {
  readonly client: Client;
  /** The client has given up, or has got what it wanted. The manager learns that only by reading. */
  isOver: boolean;
  destroyed: boolean;
  destroy(): void;
};

const ignore = (): void => undefined;

class Model {
  readonly #restart: Restart;
  readonly #random = new Random(1n);
  readonly #below = (limit: number): number => this.#random.below(limit);
  /** What the nodes do, on their own CPUs. */
  readonly #outside = new Agenda();
  /** The manager's timers and readable sockets. */
  readonly #events = new Agenda();
  readonly #immediates: (() => void)[] = [];
  readonly #backlog: Connection[] = [];
  readonly #calls: RequestQueue;
  readonly #handshakes: HandshakeQueue<Connection>;
  readonly #registry = new Registry();
  readonly #responsive = new ResponsiveTime();
  readonly #ids: readonly string[];
  readonly #down = new Set<string>();
  /** Calls that wait for a leader; undefined once the manager leads. */
  #forLeader: (() => void)[] | undefined = [];
  #nowMs = START_MS;
  #idleMs = 0;
  #workedMs = 0;
  #back = 0;

  constructor(restart: Restart) {
    this.#restart = restart;
    const turns = {
      nowMs: () => this.#nowMs,
      nextTurn: (run: () => void) => this.#immediates.push(run),
      after: (run: () => void, delayMs: number) => {
        const timer = this.#events.at(this.#nowMs + delayMs, run);
        return () => this.#events.cancel(timer);
      },
    };
    this.#calls = new RequestQueue(turns);
    this.#handshakes = new HandshakeQueue<Connection>(
      (connection) => this.#shakeHands(connection),
      (run) => this.#calls.add(run),
      turns,
    );
    this.#ids = Array.from({ length: restart.nodes }, (_, i) => `n${i}`);
  }

  play(): Outcome {
    const { nodes, pacings, strangersPerSecond } = this.#restart;
    const before = new Registry();
    for (const id of this.#ids) before.expect(id, 0);
    const windowMs = before.reconnectWindowMs;
    for (const [i, id] of this.#ids.entries()) {
      const delay = pacings[i % pacings.length]!(windowMs, this.#below);
      this.#keepSession(id, delay(0), delay);
      this.#keepLink(0, windowMs, 0);
    }
    if (strangersPerSecond !== undefined) this.#flood(0, 1000 / strangersPerSecond);
    while (this.#back < nodes && this.#nowMs < GIVE_UP_MS) this.#iterate();
    const backMs = this.#back < nodes ? Infinity : this.#nowMs;
    return { backMs, idleMs: this.#idleMs, down: this.#down.size };
  }

  /** One iteration of the event loop. Node accepts one connection in each. */
  #iterate(): void {
    const { loadMs, controllersMs } = this.#restart;
    this.#outside.runDue(this.#nowMs);
    const accepted = this.#backlog.shift();
    if (accepted !== undefined) {
      this.#nowMs += COST_MS.accept;
      this.#handshakes.add(accepted, accepted.client.isStranger === true ? Infinity : 1);
    }
    this.#events.runDue(this.#nowMs);
    for (const run of this.#immediates.splice(0)) run();
    if (this.#workedMs < loadMs + controllersMs) {
      this.#nowMs += TURN_MS;
      this.#workedMs += TURN_MS;
      if (this.#workedMs >= loadMs && this.#forLeader !== undefined) this.#lead(this.#forLeader);
    } else if (this.#immediates.length + this.#backlog.length === 0) {
      const dueMs = [this.#outside, this.#events].map((each) => each.nextDueMs() ?? GIVE_UP_MS);
      const waitMs = Math.max(0, Math.min(...dueMs) - this.#nowMs);
      this.#idleMs += waitMs;
      this.#nowMs += waitMs;
    }
    this.#nowMs += 0.01;
  }

  get #responsiveMs(): number {
    return this.#responsive.at(this.#nowMs);
  }

  #lead(waiting: readonly (() => void)[]): void {
    this.#forLeader = undefined;
    for (const id of this.#ids) this.#registry.expect(id, this.#responsiveMs);
    for (const call of waiting) this.#calls.add(call);
    this.#tick(this.#nowMs);
  }

  #tick(lastMs: number): void {
    this.#events.at(lastMs + RESPONSIVE_TIME.tickMs, () => {
      this.#responsive.tick(this.#nowMs - lastMs, this.#handshakes.delaysMembers);
      for (const id of this.#registry.due(this.#responsiveMs)) this.#down.add(id);
      this.#tick(this.#nowMs);
    });
  }

  #dial(atMs: number, client: Client): void {
    this.#outside.at(atMs, () => {
      if (atMs < START_MS) return client.onFailure(atMs);
      const fail = (failedMs: number): void => {
        if (!connection.isOver) client.onFailure(failedMs);
        connection.isOver = true;
      };
      const destroy = (): void => {
        connection.destroyed = true;
        fail(this.#nowMs);
      };
      const connection: Connection = { client, isOver: false, destroyed: false, destroy };
      if (this.#backlog.length < BACKLOG) this.#backlog.push(connection);
      const timeoutAtMs = atMs + client.timeoutMs;
      this.#outside.at(timeoutAtMs, () => fail(timeoutAtMs));
    });
  }

  #shakeHands(connection: Connection): void {
    this.#nowMs += COST_MS.handshakeStep;
    this.#afterRoundTrip(() => {
      this.#handshakes.ended(connection);
      if (connection.isOver) return;
      this.#nowMs += COST_MS.handshakeStep;
      if (connection.client.isStranger !== true) this.#handshakes.memberCame();
      connection.client.onHandshake(connection);
    });
  }

  #afterRoundTrip(run: () => void): void {
    this.#events.at(this.#nowMs + ROUND_TRIP_MS, run);
  }

  #keepSession(id: string, fromMs: number, delay: Delay): void {
    this.#dial(fromMs, {
      timeoutMs: SESSION.initiationMs,
      onFailure: (atMs) => this.#keepSession(id, atMs + delay(atMs - fromMs), delay),
      onHandshake: (connection) => {
        const register = (): void => this.#register(id, connection);
        if (this.#forLeader === undefined) this.#calls.add(register);
        else this.#forLeader.push(register);
      },
    });
  }

  #register(id: string, connection: Connection): void {
    if (connection.isOver) return;
    connection.isOver = true;
    this.#nowMs += COST_MS.register;
    this.#registry.register(id, 'new', this.#responsiveMs);
    this.#afterRoundTrip(() => {
      this.#beat(id);
      for (let i = 0; i < CALLS_PER_SESSION; i += 1)
        this.#calls.add(() => (this.#nowMs += this.#restart.sessionMs / CALLS_PER_SESSION));
      this.#calls.add(() => (this.#back += 1));
    });
  }

  #beat(id: string): void {
    this.#calls.add(() => (this.#nowMs += COST_MS.heartbeat), true);
    const stretch = this.#responsive.isBehind ? NODES.stretchBehind : 1;
    const periodMs = this.#registry.beat(id, this.#responsiveMs, this.#below, stretch);
    this.#events.at(this.#nowMs + periodMs, () => this.#beat(id));
  }

  /** Each node also opens a link, from the second window on. */
  #keepLink(failedMs: number, windowMs: number, retries: number): void {
    const delayMs = windowMs + this.#below(windowMs) + backoffMs(LINK.redial, retries, this.#below);
    this.#dial(failedMs + delayMs, {
      timeoutMs: LINK.timeoutMs,
      onFailure: (atMs) => this.#keepLink(atMs, windowMs, retries + 1),
      onHandshake: (connection) => (connection.isOver = true),
    });
  }

  #flood(atMs: number, pauseMs: number): void {
    const timeoutMs = LINK.timeoutMs;
    this.#dial(atMs, { isStranger: true, timeoutMs, onHandshake: ignore, onFailure: ignore });
    this.#outside.at(atMs, () => this.#flood(atMs + pauseMs, pauseMs));
  }
}

export const playRestart = (restart: Restart): Outcome => new Model(restart).play();
