/**
 * One run: a leader, its workers and an operator, all from one seed, in virtual time. First with faults, then
 * without; then all must be as the specs say, and nothing more may happen.
 */
import assert from 'node:assert/strict';
import { RpcError } from '../../../src/main/rpc/errors.ts';
import { type Change, type Commit, StoreError } from '../../../src/main/store/transaction.ts';
import { Cluster, Node } from '../../../src/shared/wire/gen/objects.ts';
import { NodeSpecMembership } from '../../../src/shared/wire/gen/specs.ts';
import { TaskState } from '../../../src/shared/wire/gen/types.ts';
import { type Listen, Trace } from '../trace.ts';
import { Checks } from './checks.ts';
import { Luck, nameIn } from './luck.ts';
import { Operator } from './operator.ts';
import { linesOf } from './print.ts';
import { unrest } from './rest.ts';
import { Running } from './running.ts';
import { LeaderStage } from './stage.ts';
import { createStock } from './stock.ts';
import { SimulatedWorker } from './worker.ts';

const NODES_MAX = 4;
const EVENTS = 25;
/** Between two events. */
const PAUSES_MS = [10, 300, 4000, 15_000] as const;
/** After the last fault all must have come together by then. */
const PATIENCE_MS = 600_000;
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

/** Plays one seed. @param listen hears each line of the trace. */
export async function playSeed(seed: bigint, listen?: Listen): Promise<RunResult> {
  const simulation = new Simulation(seed, listen);
  let failure: Error | null = null;
  try {
    await simulation.run();
  } catch (error) {
    failure = errorOf(error);
    simulation.note(`FAILED: ${failure.message}`);
    simulation.noteStored();
  }
  return { seed, digest: simulation.trace.digest(), counts: simulation.counts, failure };
}

/** Nodes come back to a new leader; until then there are other reasons why a task finds none. */
const isOfNodes = (change: Change): boolean =>
  change.kind === 'node' ||
  (change.kind === 'task' &&
    change.action === 'update' &&
    change.object.state === TaskState.PENDING &&
    change.old.state === TaskState.PENDING &&
    change.object.desiredState === change.old.desiredState);

const errorOf = (thrown: unknown): Error =>
  thrown instanceof Error ? thrown : new Error('no error was thrown', { cause: thrown });

class Simulation {
  readonly trace: Trace;
  readonly counts: Record<string, number> = {};
  readonly #stage: LeaderStage;
  readonly #luck: Luck;
  readonly #workers: readonly SimulatedWorker[];
  readonly #operator: Operator;
  readonly #startMs: number;
  readonly #checks: Checks;
  readonly #running: Running;
  /** Nobody but a new leader has anything to write. */
  #isAtRest = false;
  #defect: Error | undefined;

  constructor(seed: bigint, listen?: Listen) {
    this.trace = new Trace(listen);
    const stage = (this.#stage = new LeaderStage(seed));
    const luck = (this.#luck = new Luck(~seed));
    this.#startMs = stage.time.nowMs();
    const { time, random, calls, nodeCalls, store } = stage;
    const note = (what: string): void => this.note(what);
    const running = (this.#running = new Running(stage.store, stage.env.nowMs));
    const fail = (error: unknown): void => this.#fail(error);
    const world = { time, random, calls, nodeCalls, note, store, running, fail };
    this.#workers = Array.from(
      { length: 1 + luck.below(NODES_MAX) },
      (_, i) => new SimulatedWorker(`n${i + 1}`, world),
    );
    this.#operator = new Operator({ stage, luck, note });
    this.#checks = new Checks(stage.env.nowMs);
    stage.store.watch((commit) => this.#hear(commit));
  }

  note(what: string): void {
    this.trace.note(this.#stage.time.turns.nowMs() - this.#startMs, what);
  }

  noteStored(): void {
    this.#stage.store.view((view) => {
      for (const line of linesOf(view)) this.note(line);
    });
  }

  async run(): Promise<void> {
    await this.#found();
    for (let i = 0; i < EVENTS; i += 1) {
      await this.#pass(this.#luck.pick(PAUSES_MS));
      this.#recover();
      this.#happen();
    }
    await this.#calm();
    await this.#rest();
  }

  async #found(): Promise<void> {
    const stage = this.#stage;
    const spec = { orchestration: { taskHistoryRetentionLimit: this.#luck.pick([0, 1, 5]) } };
    await stage.write((tx) => {
      tx.clusters.create(Cluster.create({ id: 'cluster', spec }));
      const membership = NodeSpecMembership.ACCEPTED;
      for (const { id } of this.#workers) {
        tx.nodes.create(Node.create({ id, spec: { membership } }));
      }
      createStock(tx);
    });
    stage.begin();
    for (const worker of this.#workers) worker.start();
  }

  /** What is down or cut off comes back before long: a cluster that stands still shows nothing. */
  #recover(): void {
    const luck = this.#luck;
    if (!this.#stage.isLeading && luck.chance(60)) {
      this.note('another leads');
      this.#stage.begin();
    }
    for (const worker of this.#workers) {
      if (!luck.chance(30)) continue;
      worker.heal();
      worker.start();
    }
  }

  #happen(): void {
    const luck = this.#luck;
    const stage = this.#stage;
    const worker = luck.pick(this.#workers);
    const act = (): void => void this.#operator.act().catch((error) => this.#fail(error));
    const events: Readonly<Record<string, () => void>> = {
      'leadership is lost': () => stage.end(),
      'another leads': () => stage.begin(),
      'a worker crashes': () => worker.crash(),
      'a worker leaves': () => worker.leave(),
      'a worker starts': () => worker.start(),
      'a device is replaced': () => worker.replaceDevice(),
      'the thread of a worker dies': () => worker.killThread(),
      'placement dies': () => stage.breakThread('placement'),
      'allocation dies': () => stage.breakThread('allocator'),
      'commits take longer': () => (stage.commitMsMax = luck.pick([0, 5, 300])),
      'the clock jumps': () => (stage.clockErrorMs = luck.pick([0, -60_000, 60_000])),
      'reports are lost and doubled': () => (worker.faultPercent = luck.pick([0, 30])),
      'a worker is cut off': () => {
        worker.cut.there = luck.chance(50);
        worker.cut.back = luck.chance(50);
      },
    };
    const event = luck.chance(60) ? 'the operator acts' : luck.pick(Object.keys(events));
    this.#count(event);
    if (event !== 'the operator acts') this.note(event);
    (events[event] ?? act)();
  }

  async #calm(): Promise<void> {
    this.note('no more faults');
    this.#stage.begin();
    this.#stage.commitMsMax = 0;
    for (const worker of this.#workers) {
      worker.heal();
      worker.start();
    }
    await this.#pass(20_000);
    await this.#during(this.#operator.calm());
    await this.#pass(5000);
    // What is as it should be by now is put to the test once more.
    this.#luck.pick(this.#workers).replaceDevice();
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
    await this.#pass(this.#luck.chance(10) ? REST_MS.some : REST_MS.most);
    assert.equal(stage.store.appliedIndex, index, 'somebody writes at rest');
    await this.#during(this.#operator.fill());
    await this.#settle('when all is filled');
    const usage = await this.#during(stage.usage());
    this.#isAtRest = true;
    stage.begin();
    await this.#pass(60_000);
    assert.deepEqual(await this.#during(stage.usage()), usage, 'addresses are counted otherwise');
  }

  async #settle(when: string): Promise<void> {
    const { store } = this.#stage;
    for (let waitedMs = 0; store.view(unrest) !== undefined; waitedMs += 10_000) {
      assert.ok(waitedMs < PATIENCE_MS, `${when} ${store.view(unrest)}`);
      await this.#pass(10_000);
    }
    await this.#pass(60_000);
    for (const worker of this.#workers) worker.checkPayloads(true);
  }

  async #during<T>(work: Promise<T>): Promise<T> {
    const done = new AbortController();
    const finished = work.finally(() => done.abort());
    while (!done.signal.aborted) await this.#pass(10);
    return await finished;
  }

  async #pass(ms: number): Promise<void> {
    await this.#stage.pass(ms);
    for (const { error } of this.#stage.warnings.splice(0)) {
      const isExpected = error instanceof StoreError || error instanceof RpcError;
      if (error !== undefined && !isExpected) this.#fail(error);
    }
    if (this.#defect !== undefined) throw this.#defect;
  }

  #count(what: string): void {
    this.counts[what] = (this.counts[what] ?? 0) + 1;
  }

  #fail(error: unknown): void {
    this.note(`FAILED: ${String(error)}`);
    this.#defect ??= errorOf(error);
  }

  #hear(commit: Commit): void {
    try {
      this.#tell(commit);
      this.#running.hear(commit);
      this.#stage.store.view((view) => this.#checks.commit(commit, view));
      const isQuiet = !this.#isAtRest || commit.changes.every(isOfNodes);
      assert.ok(isQuiet, 'a new leader changes what is at rest');
    } catch (error) {
      this.#fail(error);
    }
  }

  #tell({ changes }: Commit): void {
    this.#count('commits');
    for (const { kind, action, object } of changes) {
      const what =
        'desiredState' in object
          ? `${object.slot} on ${object.nodeId} ${nameIn(TaskState, object.state)} of ${nameIn(TaskState, object.desiredState)}`
          : '';
      this.note(`${action} ${kind} ${object.id} ${what}`);
    }
  }
}
