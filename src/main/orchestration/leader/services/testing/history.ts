/**
 * Applies random faults and updates to a cluster with one service, and checks invariants during and
 * after them.
 */
import assert from 'node:assert/strict';
import { durationMs, durationOf } from '../../../../../shared/model/time.ts';
import { NodeSpecAvailability, type ServiceSpec } from '../../../../../shared/wire/gen/specs.ts';
import {
  NodeStatusState,
  RestartPolicyRestartCondition,
  TaskState,
  UpdateConfigFailureAction,
  UpdateConfigUpdateOrder,
} from '../../../../../shared/wire/gen/types.ts';
import type { Init } from '../../../../../shared/wire/runtime.ts';
import type { Change } from '../../../../cluster/store/transaction.ts';
import type { TaskRow, View } from '../../../../cluster/store/view.ts';
import { slotOf } from '../core/survey.ts';
import { endedByItself, isLost, lastReportMs, newestFirst } from '../core/tasks.ts';
import { rowsOf } from '../../rows.ts';
import { Fleet } from './fleet.ts';

const { NONE, ON_FAILURE, ANY } = RestartPolicyRestartCondition;
const { PAUSE, CONTINUE, ROLLBACK } = UpdateConfigFailureAction;
const { STOP_FIRST, START_FIRST } = UpdateConfigUpdateOrder;
const { READY, DOWN } = NodeStatusState;

const IMAGES = ['fine', 'fine', 'reject', 'crash 500', 'crash 7000', 'done 800'] as const;
const EVENTS = 25;
const HOUR_MS = 3_600_000;

export class RandomHistory {
  readonly #fleet: Fleet;
  readonly #mode: 'replicated' | 'global' | 'replicatedJob' | 'globalJob';
  readonly #nodes: number;
  #replicas: number;

  constructor(seed: number) {
    this.#nodes = 1 + (seed % 4);
    const fleet = (this.#fleet = new Fleet(BigInt(seed), this.#nodes));
    this.#mode = this.#pick([
      'replicated',
      'replicated',
      'replicated',
      'global',
      'global',
      'replicatedJob',
      'globalJob',
    ]);
    this.#replicas = fleet.random.below(5);
    fleet.roomPerNode = this.#pick([Infinity, Infinity, 2]);
    fleet.store.watch(({ changes }) => {
      for (const change of changes) this.#check(change);
    });
  }

  /** Runs the random events. @throws AssertionError with a dump of the service's tasks */
  async play(): Promise<void> {
    const fleet = this.#fleet;
    void fleet.apply('fine', this.#spec());
    for (let i = 0; i < EVENTS; i += 1) {
      await fleet.pass(this.#pick([10, 300, 4000, 15_000]));
      this.#happen(i);
    }
    await this.#rest();
  }

  #pick<T>(items: readonly T[]): T {
    const item = items[this.#fleet.random.below(items.length)];
    assert(item !== undefined, 'nothing to pick from');
    return item;
  }

  #spec(): Init<ServiceSpec> {
    const update = () => ({
      parallelism: this.#pick([0, 1, 1, 2]),
      delay: durationOf(this.#pick([0, 0, 3000])),
      monitor: durationOf(this.#pick([0, 5000, 5000])),
      maxFailureRatio: this.#pick([0, 0, 0.4]),
      failureAction: this.#pick([PAUSE, CONTINUE, ROLLBACK]),
      order: this.#pick([STOP_FIRST, START_FIRST]),
    });
    const restart = {
      condition: this.#pick([ANY, ANY, ON_FAILURE, NONE]),
      delay: durationOf(this.#pick([0, 1000, 5000])),
      maxAttempts: this.#pick([0, 0, 2]),
      window: durationOf(this.#pick([0, 20_000])),
    };
    return { mode: this.#modeOf(), update: update(), rollback: update(), task: { restart } };
  }

  get #isGlobal(): boolean {
    return this.#mode === 'global' || this.#mode === 'globalJob';
  }

  #modeOf(): Init<ServiceSpec>['mode'] {
    const count = BigInt(this.#replicas);
    if (this.#mode === 'replicated') return { case: 'replicated', value: { replicas: count } };
    if (this.#mode !== 'replicatedJob') return { case: this.#mode, value: {} };
    const value = { totalCompletions: count, maxConcurrent: this.#pick([0n, 1n, 2n]) };
    return { case: 'replicatedJob', value };
  }

  #happen(i: number): void {
    const fleet = this.#fleet;
    const { ACTIVE, DRAIN } = NodeSpecAvailability;
    const nodeId = `n${1 + fleet.random.below(this.#nodes)}`;
    const availability = this.#pick([ACTIVE, ACTIVE, NodeSpecAvailability.PAUSE, DRAIN]);
    const events = [
      () => void fleet.apply(`${this.#pick(IMAGES)}${i % 2 === 0 ? '' : ' '}`, this.#spec()),
      () => {
        this.#replicas = fleet.random.below(6);
        void fleet.apply('fine', this.#spec());
      },
      () => fleet.setNode(nodeId, READY, availability),
      () => fleet.setNode(nodeId, this.#pick([READY, DOWN]), ACTIVE),
      () => fleet.begin(),
      () => fleet.removeTask(fleet.wanted[fleet.random.below(fleet.wanted.length + 1)] ?? ''),
      () => (fleet.clockErrorMs = this.#pick([0, -60_000, 60_000])),
    ];
    this.#pick(events)();
  }

  /**
   * Restores all nodes and deploys a working image. Asserts that the service converges, and that
   * nothing is written afterwards.
   */
  async #rest(): Promise<void> {
    const fleet = this.#fleet;
    fleet.roomPerNode = Infinity;
    for (let i = 1; i <= this.#nodes; i += 1) {
      fleet.setNode(`n${i}`, READY, NodeSpecAvailability.ACTIVE);
    }
    const update = { parallelism: this.#pick([0, 1, 2]), failureAction: CONTINUE };
    const isJob = this.#mode === 'replicatedJob' || this.#mode === 'globalJob';
    const image = isJob ? 'done 900' : 'at last';
    void fleet.apply(image, { mode: this.#modeOf(), update });
    await fleet.pass(600_000);
    const wanted = this.#isGlobal ? this.#nodes : this.#replicas;
    const running = isJob ? 0 : wanted;
    if (isJob) assert.equal(fleet.completed, wanted, `have completed\n${fleet.print()}`);
    assert.equal(fleet.running(image), running, `of the last version\n${fleet.print()}`);
    assert.equal(fleet.running(), running, `of all versions\n${fleet.print()}`);
    const index = fleet.store.appliedIndex;
    await fleet.pass(HOUR_MS);
    assert.equal(fleet.store.appliedIndex, index, `somebody writes\n${fleet.print()}`);
    fleet.begin();
    await fleet.pass(HOUR_MS);
    assert.equal(fleet.store.appliedIndex, index, `a new leader writes\n${fleet.print()}`);
    assert.deepEqual(
      fleet.warnings.filter(({ error }) => error !== undefined),
      [],
    );
  }

  #check(change: Change): void {
    if (change.kind !== 'task' || change.action === 'remove') return;
    const row = change.object;
    if (change.action === 'update') {
      assert.ok(row.state >= change.old.state, 'a task is never less far than it was');
      assert.ok(row.desiredState >= change.old.desiredState, 'what ends is not wanted again');
    }
    const { desiredState: before } = change.action === 'update' ? change.old : { desiredState: 0 };
    this.#fleet.store.view((view) => {
      const inSlot = rowsOf(view, row.serviceId, slotOf(row, { isGlobal: this.#isGlobal }));
      this.#checkSlot(inSlot);
      if (before < TaskState.RUNNING && row.desiredState === TaskState.RUNNING) {
        this.#checkDelay(row, newestFirst(inSlot));
      }
      if (before < TaskState.SHUTDOWN && row.desiredState === TaskState.SHUTDOWN) {
        this.#checkEnd(view, row, inSlot);
      }
    });
  }

  /**
   * Asserts that the replacement of a task that ended on its own does not start before the restart
   * delay.
   */
  #checkDelay(row: TaskRow, inSlot: readonly TaskRow[]): void {
    const last = inSlot[inSlot.findIndex(({ id }) => id === row.id) + 1];
    if (last === undefined || last.specVersion !== row.specVersion || !endedByItself(last)) return;
    const delayMs = durationMs(row.shared().spec.restart?.delay);
    const passedMs = this.#fleet.env.nowMs() - lastReportMs(last);
    assert.ok(passedMs >= delayMs, `started after ${passedMs} ms\n${this.#fleet.print()}`);
  }

  /**
   * Asserts that with start-first, a running task on a usable node is stopped only when another
   * task of its slot runs.
   */
  #checkEnd(view: View, row: TaskRow, inSlot: readonly TaskRow[]): void {
    const service = view.services.get(row.serviceId);
    const node = view.nodes.get(row.nodeId);
    if (service === undefined || row.state !== TaskState.RUNNING || isLost(node)) return;
    // Check only if both the update order and the rollback order are start-first, because a
    // rollback may have completed in the same commit.
    const { update, rollback } = service.spec;
    if (update?.order !== START_FIRST || rollback?.order !== START_FIRST) return;
    const another = inSlot.some(
      ({ id, state, desiredState }) =>
        id !== row.id && state === TaskState.RUNNING && desiredState === TaskState.RUNNING,
    );
    assert.ok(another, `nothing runs any more in slot ${row.slot}\n${this.#fleet.print()}`);
  }

  /** Asserts that at most two tasks of a slot are meant to run, as in a start-first update. */
  #checkSlot(inSlot: readonly TaskRow[]): void {
    const alive = inSlot.filter(
      (row) => row.desiredState < TaskState.SHUTDOWN && row.state <= TaskState.RUNNING,
    );
    assert.ok(alive.length <= 2, `${alive.length} tasks in a slot\n${this.#fleet.print()}`);
  }
}
