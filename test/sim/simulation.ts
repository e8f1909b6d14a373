/**
 * One run: a group of managers, clients, a network, disks and clocks, all from one seed, in virtual
 * time. First with faults, then without; then all must have come together, and the clients' history
 * is judged.
 */
import assert from 'node:assert/strict';
import { KEYS, printView } from './cells.ts';
import { Checks } from './checks.ts';
import type { Judge } from './checks.ts';
import { SimulatedClient } from './client.ts';
import { Faults } from './faults.ts';
import type { Climate, FaultCounts } from './faults.ts';
import { findViolation } from '../support/linearizability.ts';
import type { Operation } from '../support/linearizability.ts';
import type { Make } from './engines.ts';
import { SimulatedManager } from './manager.ts';
import type { Group } from './manager.ts';
import { SimulatedNetwork } from './network.ts';
import { Operator } from './operator.ts';
import type { OperatorCounts } from './operator.ts';
import type { Listen } from './trace.ts';
import { errorOf, World } from './world.ts';

const CLIMATES: readonly Climate[] = [
  'moving',
  'moving',
  'moving',
  'still',
  'elections',
  'deposed',
];
/** How many managers a group begins with. */
const SIZES = {
  moving: [1, 2, 3, 3, 3, 5],
  still: [3, 3, 5, 7],
  elections: [3, 5, 5],
  deposed: [3, 5],
} as const;
const TICK_MS = 100;
const FAULTS_MS = 8_000;
/** After the last fault, how long clients go on at least. */
const CALM_MS = 4_000;
/** How long the group then has to come together. */
const TIMEOUT_MS = 20_000;

/** In every third run, a few entries are enough for a snapshot by size. */
const LOG_BYTES = 600;

/** How often what happened: a test can see that it tested something. */
export type RunCounts = FaultCounts &
  OperatorCounts &
  Record<
    | 'events'
    | 'elections'
    | 'committed'
    | 'configurations'
    | 'snapshots'
    | 'indexReads'
    | 'operations'
    | 'answered',
    number
  >;

export type RunResult = {
  readonly seed: bigint;
  /** Of everything that happened, in order. */
  readonly digest: string;
  readonly counts: RunCounts;
  /** What went wrong, or `null`. */
  readonly failure: Error | null;
};

/** Plays one seed. @param listen hears each line of the trace. */
export async function playSeed(
  seed: bigint,
  listen?: Listen,
  judge: Judge = 'all',
): Promise<RunResult> {
  const simulation = new Simulation(new World(seed, listen), judge);
  let failure: Error | null = null;
  try {
    await simulation.run();
  } catch (error) {
    failure = errorOf(error);
    simulation.world.note(`FAILED: ${failure.message}`);
  }
  const { world, counts } = simulation;
  return { seed, digest: world.digest(), counts, failure };
}

class Simulation {
  readonly world: World;
  readonly #network: SimulatedNetwork;
  readonly #checks: Checks;
  readonly #managers: SimulatedManager[] = [];
  readonly #faults: Faults;
  readonly #operator: Operator;
  readonly #group: Group;
  readonly #history: Operation[] = [];
  readonly #reported = new Map<string, string>();
  readonly #climate: Climate;
  readonly #engines: Make;
  readonly #hasEngines: boolean;

  constructor(world: World, judge: Judge) {
    this.world = world;
    this.#climate = world.pick(CLIMATES);
    this.#network = new SimulatedNetwork(world);
    this.#checks = new Checks(judge, printView);
    this.#faults = new Faults(world, this.#network, () => this.#managers);
    this.#group = this.#newGroup();
    const random = world.composition;
    this.#engines = random.below(2) === 0 ? 'engine' : 'newer engine';
    this.#hasEngines = this.#group.guarded && random.below(2) === 0;
    this.#operator = new Operator({
      world,
      network: this.#network,
      checks: this.#checks,
      managers: () => this.#managers,
      addManager: () => {
        const added = this.#addManager();
        this.#faults.met(added);
        added.start();
        return added;
      },
    });
  }

  get counts(): RunCounts {
    const { committedIndex, elections, snapshots, indexReads, configurations } = this.#checks;
    return {
      ...this.#faults.counts,
      ...this.#operator.counts,
      events: this.world.eventCount,
      elections,
      committed: committedIndex,
      configurations: configurations.count,
      snapshots,
      indexReads,
      operations: this.#history.length,
      answered: this.#answeredSince(0),
    };
  }

  async run(): Promise<void> {
    const { world } = this;
    await this.#begin();
    const clients = this.#startClients();
    this.#faults.begin(this.#climate);
    if (this.#climate === 'moving') this.#operator.begin();
    await this.world.pass(FAULTS_MS);
    this.#faults.end();
    this.#operator.end();
    const calmFrom = world.eventCount;
    await this.world.pass(CALM_MS);
    await this.#until(() => (this.#answeredSince(calmFrom) > 0 ? null : 'no client is answered'));
    for (const client of clients) client.stop();
    // The last requests are answered or given up, too.
    await this.world.pass(CALM_MS / 2);
    await this.#until(() => this.#apartBy());
    await this.#until(() => this.#overgrownLog());
    const violation = findViolation(this.#history);
    world.note(`${this.#history.length} operations judged`);
    assert(violation === null, `no order explains:\n${violation?.map(print).join('\n')}`);
  }

  #newGroup(): Group {
    const { world } = this;
    const managers = (): readonly SimulatedManager[] => this.#managers;
    return {
      world,
      network: this.#network,
      checks: this.#checks,
      tickMs: TICK_MS,
      settings: {
        electionTicks: world.pick([3, 3, 6]),
        preVote: world.chance(50),
        maxSizePerMsg: this.#climate === 'elections' ? 1 : world.pick([1, 400, 65_535]),
        maxInflightMsgs: world.pick([2, 256]),
      },
      snapshotEvery: {
        interval: world.pick([0, 3, 8, 20, 40]),
        keep: world.pick([0, 0, 3, 20]),
        ...(world.seed % 3n === 0n && { bytes: LOG_BYTES }),
      },
      snapshotMsMax: world.pick([1, 100, 800]),
      guarded: this.#climate === 'moving' && world.chance(80),
      removedEnd: world.chance(50),
      managers,
      at: (address) => managers().find(({ name }) => name === address.split(':')[0]),
      passes: (from) => this.#faults.passes(from),
      onElected: (manager) => this.#faults.elected(manager),
      onVoted: (manager) => this.#faults.voted(manager),
      onRemoved: (manager) => this.#faults.removed(manager),
      onSnapshot: (manager) => this.#faults.snapshot(manager),
    };
  }

  #addManager(): SimulatedManager {
    const name = `m${this.#managers.length + 1}`;
    const manager = new SimulatedManager(name, this.#group, this.#pickMake());
    this.#managers.push(manager);
    return manager;
  }

  #pickMake(): Make {
    const random = this.world.composition;
    return this.#hasEngines && random.below(2) === 0 ? this.#engines : 'skein';
  }

  /** One manager, or several that found their group together. */
  async #begin(): Promise<void> {
    const size = this.world.pick(SIZES[this.#climate]);
    const founders = Array.from({ length: size }, () => this.#addManager());
    const members = founders.map((manager, at) => manager.memberAs(BigInt(at + 1)));
    const bootstrapped = founders.map((manager, at) =>
      size === 1
        ? manager.foundAlone()
        : manager.found(members[at] ?? assert.fail('no such member'), members),
    );
    await this.world.pass(21);
    await Promise.all(bootstrapped);
    for (const manager of founders) manager.start();
  }

  #startClients(): readonly SimulatedClient[] {
    const { world } = this;
    const count = 2 + world.random.below(4);
    const deposed = this.#climate === 'deposed';
    // All at one cell, or each at another.
    const keys = KEYS.slice(0, deposed ? 1 : world.pick([1, 2, 4, 4]));
    const thinkMsMax = deposed ? 60 : world.pick([40, 150, 600]);
    const timeoutMs = deposed ? 300 : world.pick([300, 2_000]);
    const indexReadPercent = deposed ? 100 : world.pick([0, 30, 100]);
    return Array.from({ length: count }, (_, at) => {
      return new SimulatedClient({
        name: `c${at + 1}`,
        world,
        network: this.#network,
        managers: () => this.#managers.filter(({ gone }) => !gone),
        keys,
        thinkMsMax,
        indexReadPercent,
        timeoutMs,
        history: this.#history,
        reported: this.#reported,
      });
    });
  }

  #answeredSince(event: number): number {
    return this.#history.filter(
      ({ calledAt, answeredAt }) => calledAt >= event && answeredAt !== Infinity,
    ).length;
  }

  /** Waits until nothing is `missing` any more. */
  async #until(missing: () => string | null): Promise<void> {
    const givenUpAtMs = this.world.nowMs + TIMEOUT_MS;
    while (missing() !== null && this.world.nowMs < givenUpAtMs) await this.world.pass(200);
    const why = missing();
    assert.ok(why === null, `${TIMEOUT_MS} ms after all faults ${why}`);
  }

  /** Names a manager with more bytes of applied entries after its snapshot than LOG23 allows. */
  #overgrownLog(): string | null {
    const { interval, bytes } = this.#group.snapshotEvery;
    // A snapshot that found the disk full is only tried again after more entries.
    if (interval === 0 || bytes === undefined || this.#faults.counts.fullDisks > 0) return null;
    for (const { name, log, driver } of this.#managers) {
      if (log === undefined || driver === undefined) continue;
      const from = log.snapshot().metadata.index + 1;
      const entries = log.entries(from, driver.appliedIndex + 1, Infinity) ?? [];
      const size = entries.reduce((sum, { data }) => sum + (data?.length ?? 0), 0);
      if (size >= Math.max(bytes, log.snapshotBytes())) return `${name} keeps ${size} bytes`;
    }
    return null;
  }

  /** What is not yet as it must be: all members up, at one point, behind one leader of their own. */
  #apartBy(): string | null {
    const { configurations, committedIndex } = this.#checks;
    if (!this.#operator.idle) return 'the operator waits';
    const names = new Set(configurations.members.map(({ nodeId }) => nodeId));
    const alive = this.#managers.filter(({ gone }) => !gone);
    const leaders = alive.filter(({ leading }) => leading).map(({ name }) => name);
    if (leaders.length !== 1) return `${leaders.length} managers lead: ${leaders.join(' ')}`;
    if (!names.has(leaders[0] ?? '')) return `${leaders[0]} leads, and is no member`;
    const members = alive.filter(({ name }) => names.has(name));
    const indexes = members.map(({ name, store }) => `${name} ${store?.appliedIndex}`);
    const behind = members.some(({ store }) => store?.appliedIndex !== committedIndex);
    return behind ? `not all have applied ${committedIndex}: ${indexes.join(', ')}` : null;
  }
}

function print({ client, key, step, calledAt, answeredAt }: Operation): string {
  return `${calledAt}-${answeredAt} ${client} ${key} ${JSON.stringify(step)}`;
}
