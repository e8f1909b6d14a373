/** A store, and leaders on it one after the other, in virtual time: what tests of controllers need. */
import { idFrom } from '../../../../shared/kit/base36.ts';
import type { Env } from '../../../../shared/kit/env.ts';
import { Random } from '../../../../shared/kit/random.ts';
import { silentLog, type Log } from '../../../log.ts';
import type { ReplicatedStore } from '../../../cluster/store/store.ts';
import { TermStore } from '../../../cluster/store/term-store.ts';
import { type MemoryLog, openMemoryStore } from '../../../cluster/store/testing/memory-log.ts';
import { LeaderClock } from '../clock.ts';
import type {
  Controller,
  Job,
  JobTerm,
  Leading,
  Write,
} from '../../../cluster/store/controller.ts';
import { LeaderLoop } from '../loop.ts';
import { VirtualTime } from './virtual-time.ts';

export class LeaderLab {
  readonly random: Random;
  readonly time: VirtualTime;
  /** What the leader and the store go by. */
  readonly env: Env;
  readonly store: ReplicatedStore;
  readonly raft: MemoryLog;
  /** What leaders warned of. */
  readonly warnings: Readonly<Record<string, unknown>>[] = [];
  readonly log: Log = {
    ...silentLog,
    warn: (fields) => void this.warnings.push(fields),
    error: (fields) => void this.warnings.push(fields),
  };
  /** The machine's clock may differ from the time that passes. */
  clockErrorMs = 0;
  /** How long an entry takes to commit. */
  commitMs = 0;
  #clock: LeaderClock;
  #term: TermStore | undefined;
  #loop: LeaderLoop | undefined;

  /** @param isManual entries commit when the test says so (`raft.commitAll`) */
  constructor(seed = 1n, isManual = false) {
    const random = (this.random = new Random(seed));
    this.time = new VirtualTime(random);
    this.#clock = this.#newClock();
    this.env = {
      nowMs: () => this.#clock.nowMs(),
      wallMs: () => this.time.nowMs() + this.clockErrorMs,
      randBelow: (limit) => random.below(limit),
      newId: () => idFrom(Uint8Array.from({ length: 17 }, () => random.below(256))),
    };
    const defer = (run: () => void): void => void this.time.turns.soon(run);
    const later = (commit: () => void): void => {
      if (this.commitMs === 0) queueMicrotask(commit);
      else this.time.turns.after(this.commitMs, commit);
    };
    const { store, log } = openMemoryStore(this.env, { manual: isManual, defer, later });
    this.store = store;
    this.raft = log;
  }

  /** A manager begins to lead; one that leads does no more. */
  lead(
    controllers: (leading: Leading) => readonly Controller[],
    jobs: (term: JobTerm) => readonly Job[] = () => [],
  ): void {
    this.depose();
    this.raft.gainLeadership();
    this.#clock = this.#newClock();
    const store = (this.#term = new TermStore(this.store));
    const { log } = this;
    const { turns } = this.time;
    const loop = (this.#loop = new LeaderLoop({ store, clock: this.#clock, turns, log }));
    const leading = { store, env: this.env, log };
    loop.start(controllers(leading), jobs({ ...leading, signal: loop.signal }));
  }

  /** Leadership is lost, and with it what is not committed. */
  depose(): void {
    if (this.#term === undefined) return;
    this.#term.end();
    this.#term = undefined;
    this.raft.loseLeadership();
  }

  /** Starts the threads of who leads. */
  async open(): Promise<void> {
    await this.#loop?.open();
  }

  /** Ends the threads of who led last. */
  async close(): Promise<void> {
    await this.#loop?.close();
  }

  /** What somebody else writes; a moment passes. */
  async write(write: Write): Promise<void> {
    const written = this.store.update(write);
    await this.pass(1 + this.commitMs);
    await written;
  }

  /** Lets time pass, and what is due happen. */
  pass(ms: number): Promise<void> {
    return this.time.pass(ms);
  }

  #newClock(): LeaderClock {
    return new LeaderClock(() => this.time.nowMs() + this.clockErrorMs);
  }
}
