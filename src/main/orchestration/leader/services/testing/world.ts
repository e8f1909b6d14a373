/** A test fixture with an in-memory store, the leader's controllers and a mocked clock. */
import { mock } from 'node:test';
import { Random } from '../../../../../shared/kit/random.ts';
import { idFrom } from '../../../../../shared/kit/base36.ts';
import type { Env } from '../../../../../shared/kit/env.ts';
import { Cluster, Node, Service } from '../../../../../shared/wire/gen/objects.ts';
import { NodeStatusState, TaskState } from '../../../../../shared/wire/gen/types.ts';
import type { ServiceSpec } from '../../../../../shared/wire/gen/specs.ts';
import type { Init } from '../../../../../shared/wire/runtime.ts';
import { timestampOf } from '../../../../../shared/model/time.ts';
import { REAL_TURNS } from '../../../../base/kit/turns.ts';
import { LeaderClock } from '../../clock.ts';
import { controllersOf } from '../../leader.ts';
import { LeaderLoop } from '../../loop.ts';
import { silentLog, type Log } from '../../../../log.ts';
import { TermStore } from '../../../../cluster/store/term-store.ts';
import { openMemoryStore } from '../../../../cluster/store/testing/memory-log.ts';
import type { Store } from '../../../../cluster/store/transaction.ts';
import type { TaskRow } from '../../../../cluster/store/view.ts';

/** A copy of a task's main fields, which stays valid after the store's row changes. */
export type Fact = {
  readonly id: string;
  readonly slot: number;
  readonly nodeId: string;
  readonly state: TaskState;
  readonly desired: TaskState;
  readonly err: string;
};

const factOf = (row: TaskRow): Fact => ({
  id: row.id,
  slot: row.slot,
  nodeId: row.nodeId,
  state: row.state,
  desired: row.desiredState,
  err: row.err,
});

/** Defers work through the real event loop, so that writes are delayed as they are on a manager. */
const defer = (run: () => void): void => void setImmediate(run);

const START_MS = 1_700_000_000_000;

export class World implements Disposable {
  readonly store: Store;
  readonly env: Env;
  readonly errors: unknown[] = [];
  #parts: { start(): void; stop(): void }[] = [];
  #nodes = 0;

  constructor(seed = 1n) {
    mock.timers.enable({ apis: ['setTimeout', 'Date'], now: START_MS });
    const random = new Random(seed);
    this.env = {
      nowMs: () => Date.now(),
      randBelow: (limit) => random.below(limit),
      newId: () => idFrom(Uint8Array.from({ length: 17 }, () => random.below(256))),
    };
    this.store = openMemoryStore(this.env, { defer }).store;
  }

  /** Starts a new leader with all its controllers. */
  lead(): void {
    const warn: Log['warn'] = (fields) => void this.errors.push(fields['error']);
    const store = new TermStore(this.store);
    const options = { store, env: this.env, log: { ...silentLog, warn, error: warn } };
    const clock = new LeaderClock(this.env.nowMs);
    const loop = new LeaderLoop({ ...options, clock, turns: REAL_TURNS });
    this.#parts = [{ start: () => loop.start(controllersOf(options)), stop: () => loop.stop() }];
    for (const part of this.#parts) part.start();
  }

  stop(): void {
    for (const part of this.#parts.splice(0)) part.stop();
  }

  [Symbol.dispose](): void {
    this.stop();
    mock.timers.reset();
  }

  /** Runs the event loop until pending work is done, without advancing the clock. */
  async settle(): Promise<void> {
    for (let i = 0; i < 30; i += 1) await new Promise<void>((r) => void setImmediate(r));
  }

  /** Advances the clock, in steps small enough for each timer's work to finish. */
  async pass(ms: number): Promise<void> {
    await this.settle();
    for (let left = ms; left > 0; left -= 250) {
      mock.timers.tick(Math.min(250, left));
      await this.settle();
    }
  }

  /** Advances the clock far, one day at a time. */
  async leap(ms: number): Promise<void> {
    for (let left = ms; left > 0; left -= 86_400_000) {
      mock.timers.tick(Math.min(86_400_000, left));
      await this.settle();
    }
  }

  async cluster(taskHistoryRetentionLimit = 5): Promise<void> {
    const spec = { orchestration: { taskHistoryRetentionLimit } };
    await this.store.update((tx) => tx.clusters.create(Cluster.create({ id: 'cluster', spec })));
  }

  async node(init: Init<Node> = {}): Promise<string> {
    this.#nodes += 1;
    const id = init.id ?? `node${this.#nodes}`;
    const ready = { status: { state: NodeStatusState.READY }, description: { hostname: id } };
    await this.store.update((tx) => tx.nodes.create(Node.create({ ...ready, ...init, id })));
    return id;
  }

  async patchNode(id: string, change: (node: Node) => Node): Promise<void> {
    await this.store.update((tx) => {
      const node = tx.nodes.get(id);
      if (node !== undefined) tx.nodes.update(change(node));
    });
    await this.settle();
  }

  async service(spec: Init<ServiceSpec>): Promise<Service> {
    const annotations = { name: 'web' };
    const container = { case: 'container', value: { image: 'busybox' } } as const;
    const task = { runtime: container, ...spec.task };
    const service = Service.create({
      id: this.env.newId(),
      spec: { annotations, ...spec, task },
      specVersion: {},
    });
    await this.store.update((tx) => tx.services.create(service));
    await this.settle();
    return service;
  }

  /** Updates a service's spec as the control API does. */
  async update(id: string, change: (spec: ServiceSpec) => ServiceSpec): Promise<void> {
    await this.store.update((tx) => {
      const service = tx.services.get(id);
      if (service === undefined) return;
      tx.services.update({
        ...service,
        spec: change(service.spec),
        specVersion: service.meta.version,
        previousSpec: service.spec,
        previousSpecVersion: service.specVersion,
        updateStatus: undefined,
      });
    });
    await this.settle();
  }

  /**
   * Simulates the scheduler and the agents: assigns new tasks, and moves tasks to their desired
   * state.
   */
  async run(placeOn: (fact: Fact) => string = () => 'node1'): Promise<void> {
    for (let round = 0; round < 6; round += 1) {
      await this.settle();
      const now = timestampOf(this.env.nowMs());
      const ids = this.store.head((view) => Array.from(view.tasks.all(), (row) => row.id));
      await this.store.batch(ids, (tx, id) => {
        const row = tx.tasks.get(id);
        const state = row === undefined ? undefined : this.#nextState(row);
        if (row === undefined || state === undefined) return;
        const nodeId = row.nodeId === '' ? placeOn(factOf(row)) : row.nodeId;
        const status = { ...row.status(), state, timestamp: now, appliedAt: now };
        tx.tasks.patch(id, { nodeId, status });
      });
    }
    await this.settle();
  }

  #nextState(row: TaskRow): TaskState | undefined {
    if (row.state > TaskState.RUNNING) return undefined;
    if (row.desiredState >= TaskState.SHUTDOWN) {
      return row.state >= TaskState.ASSIGNED ? TaskState.SHUTDOWN : undefined;
    }
    if (row.desiredState === TaskState.READY)
      return row.state < TaskState.READY ? TaskState.READY : undefined;
    return row.state < TaskState.RUNNING ? TaskState.RUNNING : undefined;
  }

  /** Makes a task end on its own, with the given state. */
  end(id: string, state: TaskState = TaskState.FAILED): Promise<void> {
    return this.endAll([id], state);
  }

  /** Makes these tasks end on their own, all in one transaction. */
  async endAll(ids: readonly string[], state: TaskState = TaskState.FAILED): Promise<void> {
    const now = timestampOf(this.env.nowMs());
    await this.store.update((tx) => {
      for (const id of ids) {
        const row = tx.tasks.get(id);
        if (row === undefined) continue;
        tx.tasks.patch(id, { status: { ...row.status(), state, timestamp: now, appliedAt: now } });
      }
    });
    await this.settle();
  }

  tasks(): Fact[] {
    return this.store
      .view((view) => [...view.tasks.all()].map(factOf))
      .toSorted((a, b) => a.slot - b.slot);
  }

  /** Tasks that are meant to run. */
  wanted(): Fact[] {
    return this.tasks().filter((task) => task.desired <= TaskState.RUNNING);
  }

  running(): Fact[] {
    return this.wanted().filter((task) => task.state === TaskState.RUNNING);
  }
}
