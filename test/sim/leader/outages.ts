/**
 * One outage of a cluster at rest, from one seed: the manager is cut off, nodes restart, shut down or die. The
 * scenario knows what really happened, so it judges by the documented times and uses none of the leader's predicates.
 */
import assert from 'node:assert/strict';
import type { Commit } from '../../../src/main/cluster/store/transaction.ts';
import { Cluster, Node } from '../../../src/shared/wire/gen/objects.ts';
import { NodeSpecMembership, type ServiceSpec } from '../../../src/shared/wire/gen/specs.ts';
import { NodeStatusState, TaskState } from '../../../src/shared/wire/gen/types.ts';
import type { Init } from '../../../src/shared/wire/runtime.ts';
import type { Listen } from '../trace.ts';
import { EPOCH_MS, errorOf, World } from '../world.ts';
import { alone } from './alone.ts';
import { Choices } from './choices.ts';
import { linesOf } from './print.ts';
import { Running } from './running.ts';
import type { RunResult } from './simulation.ts';
import type { Stage } from './stage.ts';
import { countsAsLarge } from './witnessed-nodes.ts';
import { SimulatedWorker } from './worker.ts';

/** The node of the manager that `alone` runs. */
const OWN = 'm1';
/** The node to which the service `pinned` is constrained. */
const PINNED = 'n1';
const WORKERS_MAX = 5;
/** For ticks, commits and calls in flight. */
const SLACK_S = 2;

type Placed = { readonly id: string; readonly service: string; readonly nodeId: string };

/** Plays one seed. @param listen receives each line of the trace. */
export async function playSeed(seed: bigint, listen?: Listen): Promise<RunResult> {
  const world = new World(seed, listen, EPOCH_MS);
  const stage = alone(world);
  const outage = new Outage(world, stage, new Choices(~seed));
  let failure: Error | null = null;
  try {
    await outage.run();
  } catch (error) {
    failure = errorOf(error);
    world.note(`FAILED: ${failure.message}`);
    for (const line of stage.store.view((view) => [...linesOf(view)])) world.note(line);
  }
  return { seed, digest: world.digest(), counts: outage.counts, failure };
}

class Outage {
  readonly counts: Record<string, number> = {};
  readonly #world: World;
  readonly #stage: Stage;
  readonly #random: Choices;
  /** Without the manager's own agent, which no network fault reaches. */
  readonly #workers: readonly SimulatedWorker[];
  readonly #all: readonly SimulatedWorker[];
  /** The tasks that ran before the outage, and the ids of those that were told to stop or marked as ended since. */
  #before: readonly Placed[] = [];
  readonly #evicted = new Set<string>();
  readonly #ended = new Set<string>();
  /** The nodes that were given a task since. */
  readonly #assignedTo = new Set<string>();
  #replicas = 0;

  constructor(world: World, stage: Stage, choices: Choices) {
    this.#world = world;
    this.#stage = stage;
    this.#random = choices;
    const { store, nowMs } = stage;
    const running = new Running(store, nowMs);
    const { time, random, fail } = world;
    const note = (what: string): void => world.note(what);
    const around = { time, random, leader: () => stage.leader(), note, store, running, fail };
    const length = choices.pick([1, 2, 2, 3, WORKERS_MAX]);
    this.#workers = Array.from({ length }, (_, i) => new SimulatedWorker(`n${i + 1}`, around));
    this.#all = [
      ...this.#workers,
      ...(choices.chance(50) ? [new SimulatedWorker(OWN, around)] : []),
    ];
    store.watch((commit) => {
      running.onChanges(commit);
      this.#record(commit);
    });
  }

  get #managerRunsTasks(): boolean {
    return this.#all.length > this.#workers.length;
  }

  async run(): Promise<void> {
    await this.#setUp();
    const workers = this.#workers.length;
    const scenarios: Readonly<Record<string, (() => Promise<void>) | false>> = {
      'the manager is cut off': () => this.#cutOffManager(),
      'a node restarts': () => this.#restart(),
      'one node is lost': this.#all.length > 1 && (() => this.#loseOne()),
      'most nodes die': workers > 1 && this.#all.length > 2 && (() => this.#loseMost()),
    };
    const [name, play] = this.#random.pick(Object.entries(scenarios).filter(([, can]) => can));
    assert(play !== false);
    this.#happens(name);
    await play();
    await this.#pass(90);
    this.#expectComplete(this.#replicas + this.#all.length + 1);
    if (countsAsLarge(this.#world) && this.#all.length > 1) await this.#returnToNewLeader();
  }

  /** The nodes reach a new leader, one of them late, while a service is created. */
  async #returnToNewLeader(): Promise<void> {
    this.#happens('nodes return without a write');
    const { store } = this.#stage;
    const written = new Set<string>();
    store.watch(({ changes, isLocal }) => {
      for (const { kind, object } of isLocal === true ? [] : changes) {
        if (kind === 'node') written.add(object.id);
      }
    });
    const late = this.#random.pick(this.#workers);
    Object.assign(late.cut, { there: true, back: true });
    this.#stage.begin();
    await this.#pass(1);
    this.#assignedTo.clear();
    await this.#createReplicas('next');
    await this.#pass(12);
    this.#expectStatus(late.id, /leadership change/);
    assert.ok(!this.#assignedTo.has(late.id), `${late.id} got a task before it returned`);
    assert.deepEqual([...written], [], 'nodes were written in their usual time');
    await this.#pass(2 + SLACK_S);
    assert.deepEqual([...written], [late.id], 'not exactly the late node was written');
    late.heal();
    await this.#pass(15);
    this.#expectComplete(this.#replicas + this.#all.length + 1);
  }

  async #setUp(): Promise<void> {
    const stage = this.#stage;
    await stage.open();
    await this.#pass(1);
    await this.#write(
      stage.store.update((tx) => {
        tx.clusters.create(Cluster.create({ id: 'cluster' }));
        const spec = { membership: NodeSpecMembership.ACCEPTED };
        for (const { id } of this.#all) tx.nodes.create(Node.create({ id, spec }));
      }),
    );
    for (const worker of this.#all) worker.start();
    await this.#pass(5);
    await this.#createReplicas('web');
    await this.#create('agent', { mode: { case: 'global', value: {} } });
    const placement = { constraints: [`node.id == ${PINNED}`] };
    await this.#create('pinned', { mode: replicated(1), task: { placement } });
    await this.#pass(10 + this.#world.upTo(5));
    this.#before = this.#expectComplete(this.#replicas + this.#all.length + 1);
    this.#assignedTo.clear();
  }

  async #cutOffManager(): Promise<void> {
    const choices = this.#random;
    // Next to a manager that runs tasks, one silent worker counts as dead, and a hold has an end.
    const isAmbiguous = this.#managerRunsTasks && this.#workers.length === 1;
    const seconds = choices.pick([9, 12, 40, 40, 240, this.#managerRunsTasks ? 40 : 900]);
    for (const { cut } of this.#workers) Object.assign(cut, { there: true, back: true });
    await this.#passWithLeaderChange(seconds);
    const isLong = seconds > 200;
    if (isLong && !isAmbiguous) {
      for (const { id } of this.#workers) this.#expectStatus(id, /unreachable.*tasks are kept/);
    }
    const mustSpread = isLong && this.#workers.length > 1 && !this.#managerRunsTasks;
    if (mustSpread) await this.#createReplicas('late');
    const delaysMs = mustSpread ? 10_000 : choices.pick([10_000, 40_000]);
    for (const worker of this.#workers) {
      this.#world.after(this.#world.upTo(delaysMs), () => worker.heal());
    }
    await this.#pass(120);
    this.#expectKept(({ service }) => !isAmbiguous || service === 'pinned');
    if (!mustSpread) return;
    this.#happens('waiting tasks are spread');
    assert.equal(this.#assignedTo.size, this.#workers.length, 'waiting tasks were not spread');
  }

  async #restart(): Promise<void> {
    const worker = this.#random.pick(this.#all);
    worker.stop('restart');
    await this.#pass(1);
    await this.#createReplicas('late');
    await this.#passWithLeaderChange(this.#random.pick([20, 55]));
    this.#expectStatus(worker.id, /restarting/);
    assert.ok(!this.#assignedTo.has(worker.id), `${worker.id} got a task while it restarted`);
    worker.start();
    await this.#pass(90);
    this.#expectKept(() => true);
  }

  async #loseOne(): Promise<void> {
    const worker = this.#random.pick(this.#workers);
    const [how, lose, seconds] = this.#random.pick([
      ['a node dies', () => worker.crash(), 15],
      ['a host shuts down', () => worker.stop('hostShutdown'), 0],
      ['a node does not start again', () => worker.stop('restart'), 60],
    ] as const);
    this.#happens(how);
    lose();
    await this.#pass(seconds + SLACK_S);
    this.#expectReplaced([worker]);
    await this.#pass(this.#random.pick([5, 100]));
    worker.start();
    await this.#pass(30);
    // No other node can take the pinned task.
    const survives = (service: string): boolean => service === 'pinned' && seconds > 0;
    this.#expectKept(({ nodeId, service }) => nodeId !== worker.id || survives(service));
  }

  async #loseMost(): Promise<void> {
    const dead = this.#managerRunsTasks ? this.#workers : this.#workers.slice(0, -1);
    for (const worker of dead) worker.crash();
    await this.#pass(200);
    // A new leader starts the five minutes again.
    const hasNewLeader = this.#changeLeaderMaybe();
    await this.#pass(hasNewLeader ? 295 : 95);
    this.#expectKept(() => true);
    await this.#pass(15 + SLACK_S);
    this.#expectReplaced(dead);
    for (const worker of dead) worker.start();
    await this.#pass(30);
    this.#expectKept(({ service }) => service === 'pinned');
  }

  #record({ changes }: Commit): void {
    for (const change of changes) {
      if (change.kind === 'node') {
        this.#world.note(`node ${change.object.id}: ${change.object.status.message || 'ready'}`);
      }
      if (change.kind !== 'task') continue;
      const { id, nodeId, state, desiredState } = change.object;
      this.#world.note(`${change.action} task ${id} on ${nodeId}: ${state} of ${desiredState}`);
      if (desiredState > TaskState.RUNNING) this.#evicted.add(id);
      if (state > TaskState.RUNNING) this.#ended.add(id);
      if (state === TaskState.ASSIGNED) this.#assignedTo.add(nodeId);
    }
  }

  #expectKept(applies: (task: Placed) => boolean): void {
    for (const { id, service, nodeId } of this.#before.filter(applies)) {
      assert.ok(!this.#evicted.has(id), `a healthy task of ${service} on ${nodeId} was evicted`);
    }
  }

  #expectReplaced(lost: readonly SimulatedWorker[]): void {
    const ids = new Set(lost.map(({ id }) => id));
    for (const { id, service, nodeId } of this.#before.filter((task) => ids.has(task.nodeId))) {
      assert.ok(!this.#ended.has(id), `${id} is marked as ended, and ${nodeId} did not say so`);
      assert.ok(service !== 'web' || this.#evicted.has(id), `${id} on ${nodeId} is not replaced`);
    }
  }

  #expectStatus(nodeId: string, message: RegExp): void {
    const status = this.#stage.store.view((view) => view.nodes.get(nodeId)?.status);
    assert.notEqual(status?.state, NodeStatusState.READY, `${nodeId} is shown as ready`);
    assert.match(status?.message ?? '', message);
  }

  /** Exactly so many tasks have not ended, and all of them run. Returns them. */
  #expectComplete(count: number): readonly Placed[] {
    return this.#stage.store.view((view) => {
      const rows = [...view.tasks.all()].filter(({ state }) => state <= TaskState.RUNNING);
      const states = rows.map(({ state }) => state);
      assert.deepEqual(states, Array(count).fill(TaskState.RUNNING), 'not all tasks run');
      return rows.map(({ id, nodeId, serviceId }) => {
        const service = view.services.get(serviceId)?.spec.annotations.name ?? '';
        return { id, nodeId, service };
      });
    });
  }

  #createReplicas(name: string): Promise<void> {
    const replicas = 2 * this.#all.length;
    this.#replicas += replicas;
    return this.#create(name, { mode: replicated(replicas) });
  }

  #create(name: string, { task, ...rest }: Init<ServiceSpec>): Promise<void> {
    const runtime = { case: 'container', value: { image: 'runs' } } as const;
    const spec = { ...rest, annotations: { name }, task: { ...task, runtime } };
    return this.#write(this.#stage.leader().control.ask('operator', 'CreateService', { spec }));
  }

  /** Lets virtual time pass for a write. */
  async #write(written: Promise<unknown>): Promise<void> {
    await Promise.all([written, this.#pass(0.5)]);
  }

  async #passWithLeaderChange(seconds: number): Promise<void> {
    const first = this.#world.upTo(seconds);
    await this.#pass(first);
    this.#changeLeaderMaybe();
    await this.#pass(seconds - first + 0.5);
  }

  #changeLeaderMaybe(): boolean {
    if (!this.#random.chance(40)) return false;
    this.#happens('another leads');
    this.#stage.begin();
    return true;
  }

  #pass(seconds: number): Promise<void> {
    return this.#world.pass(seconds * 1000);
  }

  #happens(what: string): void {
    this.#world.note(what);
    this.counts[what] = (this.counts[what] ?? 0) + 1;
  }
}

const replicated = (replicas: number) =>
  ({ case: 'replicated', value: { replicas: BigInt(replicas) } }) as const;
