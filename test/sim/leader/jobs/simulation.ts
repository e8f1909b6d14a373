/**
 * The leader's jobs on the real loop and store, with a simulated outside world. There are no workers and no raft, so
 * that a run can cover weeks. Leaders change, commits are slow, and a write that failed may still commit.
 */
import assert from 'node:assert/strict';
import { LeaderClock } from '../../../../src/main/orchestration/leader/clock.ts';
import { LeaderLoop } from '../../../../src/main/orchestration/leader/loop.ts';
import type { Write } from '../../../../src/main/cluster/store/controller.ts';
import { TermStore } from '../../../../src/main/cluster/store/term-store.ts';
import {
  type MemoryStore,
  openMemoryStore,
} from '../../../../src/main/cluster/store/testing/memory-log.ts';
import { StoreError } from '../../../../src/main/cluster/store/transaction.ts';
import { Cluster } from '../../../../src/shared/wire/gen/objects.ts';
import type { Listen } from '../../trace.ts';
import { EPOCH_MS, errorOf, World } from '../../world.ts';
import { logOf } from '../log.ts';
import type { RunResult } from '../simulation.ts';
import { FEATURES } from './features.ts';
import type { JobScenario, NewJobScenario } from './scenario.ts';

const EVENTS = 30;
const ELECTION_MS = 5000;
const INTERRUPT_PERCENT = 15;

export async function playSeed(seed: bigint, listen?: Listen): Promise<RunResult> {
  const counts: Record<string, number> = {};
  let digest = '';
  let failure: Error | null = null;
  for (const [name, scenario] of Object.entries(FEATURES)) {
    const world = new World(seed, listen, EPOCH_MS);
    world.note(`${name}, after ${digest}`);
    try {
      await new Simulation(world, counts, scenario).run();
    } catch (error) {
      failure = errorOf(error);
      world.note(`FAILED: ${failure.message}`);
    }
    digest = world.digest();
    if (failure !== null) break;
  }
  return { seed, digest, counts, failure };
}

class Simulation {
  readonly #world: World;
  readonly #counts: Record<string, number>;
  readonly #memory: MemoryStore;
  readonly #scenario: JobScenario;
  #clock: LeaderClock;
  #term: { readonly store: TermStore; readonly loop: LeaderLoop } | undefined;
  #undrained = 0;
  #commitMs = 0;
  #stepMs = 0;
  #hasFaults = true;

  constructor(world: World, counts: Record<string, number>, scenario: NewJobScenario) {
    const { time } = world;
    this.#world = world;
    this.#counts = counts;
    this.#clock = new LeaderClock(time.nowMs);
    this.#memory = openMemoryStore(
      world.env(() => this.#clock.nowMs()),
      {
        defer: (run) => void time.turns.soon(run),
        later: (commit) => void time.after(world.upTo(this.#commitMs), commit),
      },
    );
    this.#scenario = scenario({
      world,
      store: this.#memory.store,
      write: (write) => this.#write(write),
      count: (what) => this.#count(what),
      mayInterrupt: (withinMs) => {
        if (world.chance(INTERRUPT_PERCENT))
          world.after(world.upTo(withinMs), () => this.#depose());
      },
      takes: (ms, signal) =>
        new Promise((resolve, reject) => {
          signal.throwIfAborted();
          const abort = (): void => reject(errorOf(signal.reason));
          signal.addEventListener('abort', abort);
          world.after(ms, () => {
            signal.removeEventListener('abort', abort);
            resolve();
          });
        }),
    });
  }

  async run(): Promise<void> {
    const world = this.#world;
    const scenario = this.#scenario;
    void this.#write((tx) => {
      tx.clusters.create(Cluster.create({ id: 'cluster' }));
      scenario.prepare(tx);
    });
    await world.pass(1);
    this.#lead();
    for (let i = 0; i < EVENTS; i += 1) {
      await this.#untilLed();
      scenario.act();
      await world.pass(world.upTo(world.pick(scenario.pausesMs)));
      if (world.chance(20)) this.#commitMs = world.pick([0, 5, 300]);
      if (world.chance(20)) this.#depose();
      if (scenario.clockStepsMs && world.chance(10)) {
        this.#stepMs = world.pick(scenario.clockStepsMs);
        world.note(`the clock is off by ${this.#stepMs} ms`);
      }
    }
    this.#stepMs = 0;
    this.#hasFaults = false;
    world.note('no more faults');
    await this.#untilLed();
    await scenario.finish();
    await world.pass(0);
    assert.equal(this.#undrained, 0, 'the jobs of an earlier term have not drained');
  }

  async #untilLed(): Promise<void> {
    while (this.#term === undefined) await this.#world.pass(ELECTION_MS);
  }

  /** Another manager leads. It does not wait for the jobs of the previous one. */
  #lead(): void {
    const world = this.#world;
    const errorMs = world.pick(this.#scenario.clockErrorsMs);
    const wallMs = (): number => world.time.nowMs() + errorMs + this.#stepMs;
    const clock = (this.#clock = new LeaderClock(wallMs));
    this.#memory.log.gainLeadership();
    const store = new TermStore(this.#memory.store);
    const log = logOf(world);
    const loop = new LeaderLoop({ store, clock, turns: world.time.turns, log });
    this.#term = { store, loop };
    world.leaderships += 1;
    world.note(`a manager leads, with a clock error of ${errorMs} ms`);
    const term = { store, env: { ...world.env(clock.nowMs), wallMs }, log, signal: loop.signal };
    loop.start([], this.#scenario.jobs(term, wallMs));
    loop.open().catch(world.fail);
  }

  #depose(): void {
    const world = this.#world;
    const term = this.#term;
    if (term === undefined || !this.#hasFaults) return;
    this.#term = undefined;
    this.#count('leadership is lost');
    const { log } = this.#memory;
    const replicated = log.pending.slice(0, world.random.below(log.pending.length + 1));
    term.store.end();
    log.loseLeadership();
    for (const { bytes } of replicated) log.receive(bytes);
    this.#undrained += 1;
    term.loop.close().then(() => (this.#undrained -= 1), world.fail);
    world.after(world.upTo(ELECTION_MS), () => this.#lead());
  }

  async #write(write: Write): Promise<boolean> {
    try {
      await this.#memory.store.update(write);
      return true;
    } catch (error) {
      if (!(error instanceof StoreError)) this.#world.fail(error);
      return false;
    }
  }

  #count(what: string): void {
    this.#counts[what] = (this.#counts[what] ?? 0) + 1;
    this.#world.note(what);
  }
}
