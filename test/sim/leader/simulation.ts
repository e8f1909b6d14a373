/**
 * One run: a leader, its workers and an operator, all from one seed, in virtual time. First with faults, then
 * without; then all must be as the specs say, and nothing more may happen.
 */
import assert from 'node:assert/strict';
import type { Change, Commit } from '../../../src/main/cluster/store/transaction.ts';
import type { View } from '../../../src/main/cluster/store/view.ts';
import { Cluster, Node } from '../../../src/shared/wire/gen/objects.ts';
import { NodeSpecMembership } from '../../../src/shared/wire/gen/specs.ts';
import { TaskState, UpdateConfigUpdateOrder } from '../../../src/shared/wire/gen/types.ts';
import type { Listen } from '../trace.ts';
import { EPOCH_MS, errorOf, World } from '../world.ts';
import { alone } from './alone.ts';
import { Checks } from './checks.ts';
import { type Around, checkDraftsEnd, disturbDrafts } from './drafts.ts';
import { GroupStage } from './group.ts';
import { Choices, nameIn } from './choices.ts';
import { Operator } from './operator.ts';
import { linesOf } from './print.ts';
import { unrest } from './rest.ts';
import { Running } from './running.ts';
import { hostPortSpec, pacedSpec } from './specs.ts';
import type { Stage } from './stage.ts';
import { createSharedObjects } from './stock.ts';
import { SimulatedWorker } from './worker.ts';

/** Every tenth seed has a group of managers: so `--from` and `--seed` can aim at one. */
const GROUP_EVERY = 10n;
/** The share of runs that end with an update that cannot proceed. */
const STALL_PERCENT = 30;
const DELETION_PERCENT = 10;
/** The share of events that are followed by a fault during early placement. */
const DRAFTS_PERCENT = 15;
const NODES_MAX = 4;
const EVENTS = 25;
/** Between two events. */
const PAUSES_MS = [10, 300, 4000, 15_000] as const;
/** From an event to the loss of the leadership in its midst, at most. */
const MIDST_MS = [5, 50, 500] as const;
/** After the last fault all must have come together by then. */
const TIMEOUT_MS = 600_000;
/** In ten seconds. A whole run has about a thousand, and a loop would take minutes of CPU time to reach the timeout. */
const COMMITS_MAX = 5000;
/** Until all has come together. This ends a slower loop. */
const SETTLE_COMMITS_MAX = 10_000;
/** Then nothing is written. Longer than the longest pause between two tries; what comes later shows in few seeds. */
const REST_MS = { most: 300_000, some: 3_600_000 } as const;

export type RunResult = {
  readonly seed: bigint;
  /** Of everything that happened, in order. */
  readonly digest: string;
  /** How often what happened. */
  readonly counts: Readonly<Record<string, number>>;
  readonly failure: Error | null;
};

/** What a scenario works with. */
export type Setting = {
  readonly world: World;
  readonly stage: Stage;
  readonly random: Choices;
  readonly operator: Operator;
  readonly count: (what: string) => void;
  /** Lets time pass until the work is done. */
  readonly during: <T>(work: Promise<T>) => Promise<T>;
};

/** Additions to a run, which then has at least two workers. Runs without a scenario keep their seeds. */
export type Scenario = {
  /** Before the faults. */
  readonly prepare: () => Promise<void>;
  /** Before each event. */
  readonly act: () => Promise<void>;
  readonly commit: (commit: Commit, view: View) => void;
  /** After the services have converged. Nothing may be written afterwards. */
  readonly rest: () => Promise<void>;
};

type NewScenario = (setting: Setting) => Scenario;

/** Plays one seed. @param listen hears each line of the trace. */
export const playSeed = (seed: bigint, listen?: Listen): Promise<RunResult> =>
  playWith(seed, listen);

export async function playWith(
  seed: bigint,
  listen?: Listen,
  scenario?: NewScenario,
): Promise<RunResult> {
  const world = new World(seed, listen, EPOCH_MS);
  const stage = seed % GROUP_EVERY === 0n ? new GroupStage(world) : alone(world);
  const simulation = new Simulation(world, stage, seed, scenario);
  let failure: Error | null = null;
  try {
    await simulation.run();
  } catch (error) {
    failure = errorOf(error);
    world.note(`FAILED: ${failure.message}`);
    stage.store.view((view) => {
      for (const line of linesOf(view)) world.note(line);
    });
  }
  return { seed, digest: world.digest(), counts: simulation.counts, failure };
}

/** Nodes come back to a new leader; until then there are other reasons why a task finds none. */
const isOfNodes = (change: Change): boolean =>
  change.kind === 'node' ||
  (change.kind === 'task' &&
    change.action === 'update' &&
    change.object.state === TaskState.PENDING &&
    change.old.state === TaskState.PENDING &&
    change.object.desiredState === change.old.desiredState);

class Simulation {
  readonly counts: Record<string, number> = {};
  readonly #world: World;
  readonly #stage: Stage;
  readonly #random: Choices;
  /** A stream of its own, so that restarts and partitions do not shift the other draws. */
  readonly #outageChoices: Choices;
  readonly #draftChoices: Choices;
  readonly #workers: readonly SimulatedWorker[];
  readonly #operator: Operator;
  readonly #checks: Checks;
  readonly #running: Running;
  readonly #scenario: Scenario | undefined;
  /** Nobody but a new leader has anything to write. */
  #isAtRest = false;

  constructor(world: World, stage: Stage, seed: bigint, scenario: NewScenario | undefined) {
    const choices = new Choices(~seed);
    this.#outageChoices = new Choices(seed << 32n);
    this.#draftChoices = new Choices((seed << 32n) + 1n);
    this.#world = world;
    this.#stage = stage;
    this.#random = choices;
    const { store, nowMs } = stage;
    const running = (this.#running = new Running(store, nowMs));
    const { time, random } = world;
    const note = (what: string): void => world.note(what);
    const fail = (error: unknown): void => this.#fail(error);
    const around = { time, random, leader: () => stage.leader(), note, store, running, fail };
    this.#workers = Array.from(
      { length: Math.max(1 + choices.below(NODES_MAX), scenario === undefined ? 1 : 2) },
      (_, i) => new SimulatedWorker(`n${i + 1}`, around),
    );
    this.#operator = new Operator({ stage, random: choices, world });
    this.#operator.hasDependencies = scenario === undefined && seed % 4n === 3n;
    this.#checks = new Checks(nowMs, () => world.leaderships);
    this.#scenario = scenario?.({
      world,
      stage,
      random: choices,
      operator: this.#operator,
      count: (what) => this.#count(what),
      during: (work) => this.#during(work),
    });
    store.watch((commit) => this.#onChanges(commit));
  }

  async run(): Promise<void> {
    await this.#found();
    if (this.#scenario !== undefined) await this.#scenario.prepare();
    for (let i = 0; i < EVENTS; i += 1) {
      void this.#scenario?.act().catch((error) => this.#fail(error));
      await this.#world.pass(this.#random.pick(PAUSES_MS));
      this.#recover();
      this.#happen();
      if (this.#outageChoices.chance(8)) this.#beginOutage();
      if (this.#scenario === undefined && this.#draftChoices.chance(DRAFTS_PERCENT))
        this.#count(await disturbDrafts(this.#around, this.#draftChoices));
      if (this.#random.chance(this.#stage.lossPercent)) await this.#interrupt();
    }
    await this.#calm();
    await this.#rest();
    if (this.#scenario !== undefined) return;
    if (this.#random.chance(STALL_PERCENT)) await this.#stall();
    if (this.#random.chance(DELETION_PERCENT)) await this.#deleteDuringDelay();
  }

  async #found(): Promise<void> {
    const stage = this.#stage;
    const spec = { orchestration: { taskHistoryRetentionLimit: this.#random.pick([0, 1, 5]) } };
    await this.#during(stage.open());
    await this.#untilLed();
    const bootstrapped = stage.leader().store.update((tx) => {
      tx.clusters.create(Cluster.create({ id: 'cluster', spec }));
      const membership = NodeSpecMembership.ACCEPTED;
      for (const { id } of this.#workers) {
        tx.nodes.create(Node.create({ id, spec: { membership } }));
      }
      createSharedObjects(tx);
    });
    await this.#during(bootstrapped);
    for (const worker of this.#workers) worker.start();
  }

  /** What is down or cut off comes back before long: a cluster that stands still shows nothing. */
  #recover(): void {
    const choices = this.#random;
    if (!this.#stage.leader().isLeading && choices.chance(60)) {
      this.#world.note('another leads');
      this.#stage.begin();
    }
    for (const worker of this.#workers) {
      if (!choices.chance(30)) continue;
      worker.heal();
      worker.start();
    }
  }

  #happen(): void {
    const choices = this.#random;
    const stage = this.#stage;
    const worker = choices.pick(this.#workers);
    const act = (): void => void this.#operator.act().catch((error) => this.#fail(error));
    const events: Readonly<Record<string, () => void>> = {
      'leadership is lost': () => stage.end(),
      'another leads': () => stage.begin(),
      'a worker crashes': () => worker.crash(),
      'a worker leaves': () => worker.leave(),
      'a worker starts': () => worker.start(),
      'a device is replaced': () => worker.replaceDevice(),
      'the thread of a worker dies': () => worker.killThread(),
      'placement dies': () => stage.leader().breakThread('placement'),
      'allocation dies': () => stage.leader().breakThread('allocator'),
      'commits take longer': () => stage.delayCommits(choices.pick([0, 5, 300])),
      'the clock jumps': () => stage.setClock(choices.pick([0, -60_000, 60_000])),
      'reports are lost and doubled': () => (worker.faultPercent = choices.pick([0, 30])),
      'a worker is cut off': () => {
        worker.cut.there = choices.chance(50);
        worker.cut.back = choices.chance(50);
      },
    };
    const event = choices.chance(60) ? 'the operator acts' : choices.pick(Object.keys(events));
    this.#count(event);
    if (event !== 'the operator acts') this.#world.note(event);
    (events[event] ?? act)();
  }

  #beginOutage(): void {
    const worker = this.#outageChoices.pick(this.#workers);
    const cutAll = (): void => {
      for (const { cut } of this.#workers) Object.assign(cut, { there: true, back: true });
    };
    const [event, happen] = this.#outageChoices.pick([
      ['a worker restarts', () => worker.stop('restart')],
      ['a host shuts down', () => worker.stop('hostShutdown')],
      ['the manager is cut off', cutAll],
    ] as const);
    this.#count(event);
    this.#world.note(event);
    happen();
  }

  get #around(): Around {
    return { world: this.#world, stage: this.#stage, operator: this.#operator };
  }

  async #interrupt(): Promise<void> {
    if (!this.#stage.leader().isLeading) return;
    await this.#world.pass(this.#world.upTo(this.#random.pick(MIDST_MS)));
    this.#count('leadership is lost in the midst');
    this.#world.note('leadership is lost');
    this.#stage.end();
  }

  async #calm(): Promise<void> {
    this.#world.note('no more faults');
    // A new leader would forget the reservations that have leaked under this one.
    await checkDraftsEnd(this.#around);
    this.#stage.begin();
    this.#stage.delayCommits(0);
    for (const worker of this.#workers) {
      worker.heal();
      worker.start();
    }
    await this.#world.pass(40_000);
    await this.#untilLed();
    await this.#during(this.#operator.calm());
    await this.#world.pass(5000);
    // What is as it should be by now is put to the test once more.
    this.#random.pick(this.#workers).replaceDevice();
    await this.#during(this.#operator.disturb());
  }

  /**
   * All comes to be as the specs say; then nothing is written any more. What leader and threads have counted until
   * now is what is stored: there is room for as much as there seems to be, and a new leader finds nothing to do.
   */
  async #rest(): Promise<void> {
    const stage = this.#stage;
    await this.#settle('after all faults');
    const index = stage.store.appliedIndex;
    await this.#world.pass(this.#random.chance(10) ? REST_MS.some : REST_MS.most);
    assert.equal(stage.store.appliedIndex, index, 'somebody writes at rest');
    await this.#during(this.#operator.fill());
    await this.#settle('when all is filled');
    await checkDraftsEnd(this.#around);
    const usage = await this.#during(stage.leader().usage());
    this.#isAtRest = true;
    stage.begin();
    await this.#world.pass(60_000);
    assert.deepEqual(
      await this.#during(stage.leader().usage()),
      usage,
      'addresses are counted otherwise',
    );
  }

  /** A start-first update needs the port of the old task. It must report that, and complete with stop-first. */
  async #stall(): Promise<void> {
    const { START_FIRST, STOP_FIRST } = UpdateConfigUpdateOrder;
    this.#isAtRest = false;
    for (const [version, order, when] of [
      [1, START_FIRST, 'before a stalled update'],
      [2, START_FIRST, 'in a stalled update'],
      [2, STOP_FIRST, 'after a stalled update'],
    ] as const) {
      await this.#during(this.#operator.apply(hostPortSpec(version, order)));
      await this.#settle(when);
    }
  }

  /** The first new task of an update is deleted. The next slot must still wait for the delay. */
  async #deleteDuringDelay(): Promise<void> {
    this.#isAtRest = false;
    await this.#during(this.#operator.apply(pacedSpec(1)));
    await this.#settle('before a paced update');
    const taskIds = (): string[] =>
      this.#stage.store.view((view) => Array.from(view.tasks.all(), ({ id }) => id));
    const before = new Set(taskIds());
    await this.#during(this.#operator.apply(pacedSpec(2)));
    await this.#world.pass(10_000);
    const [first] = taskIds().filter((id) => !before.has(id));
    assert.ok(first !== undefined, 'the paced update has not begun');
    await this.#during(this.#operator.removeTask(first));
    await this.#settle('after a task was deleted in an update');
  }

  async #settle(when: string): Promise<void> {
    const { store } = this.#stage;
    const indexMax = store.appliedIndex + SETTLE_COMMITS_MAX;
    for (let waitedMs = 0; store.view(unrest) !== undefined; waitedMs += 10_000) {
      assert.ok(waitedMs < TIMEOUT_MS, `${when} ${store.view(unrest)}`);
      const index = store.appliedIndex;
      await this.#world.pass(10_000);
      assert.ok(store.appliedIndex - index < COMMITS_MAX, `${when} the leader writes in a loop`);
      assert.ok(store.appliedIndex < indexMax, `${when} the leader writes in a slow loop`);
    }
    if (this.#scenario !== undefined) await this.#scenario.rest();
    await this.#world.pass(60_000);
    for (const worker of this.#workers) worker.checkPayloads(true);
  }

  async #during<T>(work: Promise<T>): Promise<T> {
    const done = new AbortController();
    void Promise.allSettled([work]).then(() => done.abort());
    for (let ms = 10; !done.signal.aborted; ms = Math.min(2 * ms, 500)) await this.#world.pass(ms);
    return await work;
  }

  async #untilLed(): Promise<void> {
    for (let waitedMs = 0; !this.#stage.leader().isLeading; waitedMs += 100) {
      assert.ok(waitedMs < TIMEOUT_MS, 'nobody leads');
      await this.#world.pass(100);
    }
  }

  #count(what: string): void {
    this.counts[what] = (this.counts[what] ?? 0) + 1;
  }

  #fail(error: unknown): void {
    this.#world.note(`FAILED: ${String(error)}`);
    this.#world.fail(error);
  }

  #onChanges(commit: Commit): void {
    try {
      this.#report(commit);
      this.#running.onChanges(commit);
      this.#stage.store.view((view) => this.#checks.commit(commit, view));
      this.#stage.store.view((view) => this.#scenario?.commit(commit, view));
      const isQuiet = !this.#isAtRest || commit.changes.every(isOfNodes);
      assert.ok(isQuiet, 'a new leader changes what is at rest');
    } catch (error) {
      this.#fail(error);
    }
  }

  #report({ changes }: Commit): void {
    this.#count('commits');
    for (const { kind, action, object } of changes) {
      const what =
        'desiredState' in object
          ? `${object.slot} on ${object.nodeId} ${nameIn(TaskState, object.state)} of ${nameIn(TaskState, object.desiredState)}`
          : '';
      this.#world.note(`${action} ${kind} ${object.id} ${what}`);
      if (kind === 'task' && action === 'create' && object.state === TaskState.ASSIGNED)
        this.#count('a task is created with its node');
    }
  }
}
