/**
 * Placement, which SwarmKit calls the scheduler: it chooses a node for each task, or explains why
 * there is none. It never moves a task that has a node.
 *
 * Testing every node for every task is too slow for a large service, and would block the leader's
 * main thread, which also runs raft. So placement runs in a thread, on its own copy of the nodes
 * and tasks, and keeps the nodes sorted between decisions. The main thread sends it each committed
 * change. In a *turn*, one call of `Placer.turn`, it decides for the tasks that wait. It has no
 * clock, I/O or randomness, so the same input gives the same decisions.
 *
 * A decision is only a proposal, because the copy may be behind the store. The placer reserves the
 * node's resources at once, so that its next decisions allow for them. The main thread validates
 * the proposal against the store and writes ASSIGNED, or refuses it, and the placer then undoes it.
 * After a crash or an election, a new thread is sent everything again. Only its memory of recent
 * failures is lost.
 *
 *   waiting or confirming --decided--> held --ended or deleted--> forgotten
 *   held --refused--> waiting or confirming again
 *
 * A *waiting* task has no node. A *confirming* task has a preassigned node, as in a global service:
 * it goes first, is only checked against that node, and waits if it does not fit. A *held* task is
 * on its node. It keeps its reservations and host ports until it has ended, but counts as load only
 * while it is *active*: meant to run, and not *leaving*. A leaving task is being replaced by
 * another task of its slot.
 *
 * Filters (`shared/model/placement/filters.ts`) decide which nodes can take a task.
 * They count reservations, and neither
 * limits nor actual usage. Among those nodes, the service's preferences apply first. Then the best
 * node has the fewest active tasks of the service, then the fewest of all services, then the most
 * *room* (free CPU and memory, in 64 coarse steps), then the lowest number. A node on which this
 * version of the service has failed five times in five minutes is *tainted*: it comes after the
 * others that the service's preferences rank equally, but is not excluded. `order.ts` has the whole
 * order, also for nodes that a task avoids and for services that pack their tasks.
 *
 * The search is fast because tasks share their work:
 *
 * - A *profile* is the filters and preferences of a task spec. A *shape* is one version of one
 *   service. Its tasks are interchangeable, so one search places them all.
 * - A *pool* caches the nodes that are eligible for a profile, as a tree. Each preference splits
 *   them at a *fork*. A *leaf* has the nodes that are equal in all preferences, on a *ladder* that
 *   keeps them ordered by load.
 * - The *tally* counts each service's active tasks on each node. A *lone* task, whose service has
 *   none placed, needs no search and takes the first node of the ladder.
 * - The *journal* lists the nodes that have changed or gained room. A task that fits nowhere stays
 *   PENDING, with the number of nodes that each filter rejected as its error. No timer retries it:
 *   it is tried again when the journal has a new entry.
 *
 * SwarmKit instead delays each run to collect commits, and then filters all nodes again for each
 * group of tasks. Here a turn costs about as much as the changes before it, so it needs no delay.
 * The price is caches that can go stale, so tests compare the decisions with an oracle that
 * examines every node for every task.
 */
import assert from 'node:assert/strict';
import type { Explanation, TaskClaims, ToPlacement } from '../../../shared/lanes/placement.ts';
import type { GenericClaim } from '../../../shared/model/placement/profile.ts';
import { Int32List, largest } from '../../../shared/kit/columns.ts';
import { Explainer } from './explainer.ts';
import { FailureLog } from './failure-log.ts';
import { firstRefusal, PASSES, verdict } from '../../../shared/model/placement/filters.ts';
import { Holdings } from './holdings.ts';
import { NodeTable } from './node-table.ts';
import { Pools } from './pools.ts';
import { Search } from './search.ts';
import { Shapes } from './shapes.ts';
import { Tally } from './tally.ts';
import { TASK, TaskTable } from './task-table.ts';
import { WaitingList } from './waiting-list.ts';

/**
 * The number of the queue for preassigned tasks. Higher numbers belong to the queues of waiting
 * tasks, one per service version.
 */
const CONFIRMING = 0;

/** The maximum number of tasks that one scheduling pass places. */
const DECISIONS_MAX = 65_536;

/**
 * A retried task avoids the nodes that could not start its slot's earlier tasks, which needs a
 * search of its own. This limits such searches per service version and scheduling pass; further
 * tasks are placed normally. When more tasks fail at once, either the service is at fault, or
 * `FailureLog` already penalizes the nodes.
 */
const AVOIDING_MAX = 100;

/** The result of one scheduling pass. */
export type Outcome = {
  /** `tasks[i]` goes to `nodes[i]`. */
  readonly tasks: Int32Array;
  readonly nodes: Int32Array;
  readonly claims: readonly TaskClaims[];
  readonly explanations: readonly Explanation[];
  /** Whether another scheduling pass is needed immediately. */
  readonly hasMore: boolean;
  /** When another scheduling pass is due even without messages, or undefined. */
  readonly wakeAtMs: number | undefined;
};

type Change = Exclude<ToPlacement, { readonly t: 'turn' }>;

export class Placer {
  readonly #nodes = new NodeTable();
  readonly #pools = new Pools(this.#nodes);
  readonly #tasks = new TaskTable();
  readonly #shapes = new Shapes();
  readonly #tally = new Tally();
  /** The number of tasks that are being replaced, per service and node. `#tally` omits them. */
  readonly #leaving = new Tally();
  readonly #failures = new FailureLog();
  /** For each retried task, the nodes that could not start its slot's earlier tasks. */
  readonly #avoided = new Map<number, Int32Array>();
  readonly #holdings: Holdings;
  readonly #search: Search;
  readonly #explainer: Explainer;
  /**
   * The position in the log of node changes up to which all preassigned tasks were checked. It is
   * reset to -1 when another preassigned task is queued.
   */
  #confirmedTo = -1;
  readonly #waiting = new WaitingList();
  /**
   * The service versions whose last waiting task was removed. They stay in `#waiting` until the
   * next scheduling pass ends.
   */
  readonly #emptied = new Int32List();
  /** The service versions whose tasks fit no node in this scheduling pass. */
  readonly #stuck = new Int32List();
  readonly #placedTasks = new Int32List();
  readonly #placedNodes = new Int32List();
  #placedClaims: TaskClaims[] = [];

  constructor() {
    const state = {
      nodes: this.#nodes,
      pools: this.#pools,
      tasks: this.#tasks,
      shapes: this.#shapes,
      tally: this.#tally,
      leaving: this.#leaving,
      failures: this.#failures,
    };
    this.#holdings = new Holdings(state);
    this.#search = new Search(state);
    this.#explainer = new Explainer({ ...state, search: this.#search });
  }

  /** Applies one message, without deciding anything. */
  apply(message: Change): void {
    switch (message.t) {
      case 'node':
        return this.#nodes.setFacts(message.node, message.facts);
      case 'nodeGone':
        this.#failures.forgetNode(message.node);
        return this.#nodes.forget(message.node);
      case 'profile':
        return this.#shapes.setProfile(message.profile, message.facts);
      case 'profileGone':
        return this.#shapes.forgetProfile(message.profile);
      case 'shapes':
        this.#tally.reserveServices(largest(message.services));
        return this.#shapes.add(message.shapes, message.services, message.profiles);
      case 'shapesGone':
        for (const shape of message.shapes) this.#forgetShape(shape);
        return;
      case 'place':
        return this.#place(message.tasks, message.shapes);
      case 'avoid':
        for (const node of message.nodes) this.#nodes.ensure(node);
        return void this.#avoided.set(message.task, message.nodes);
      case 'confirm':
        return this.#confirm(message);
      case 'held':
        return this.#hold(message);
      case 'leaving':
        for (const task of message.tasks) this.#holdings.beginLeaving(task);
        return;
      case 'staying':
        for (const task of message.tasks) this.#holdings.stay(task);
        return;
      case 'inactive':
        for (const task of message.tasks) this.#deactivate(task);
        return;
      case 'failed':
        for (const task of message.tasks) this.#fail(task, message.atMs);
        return;
      case 'gone':
        for (const task of message.tasks) this.#forgetTask(task);
        return;
      case 'refused':
        return this.#refuse(message.tasks);
    }
  }

  /** Places tasks: those with a preassigned node first, then the others in arrival order. */
  turn(nowMs: number, decisionsMax = DECISIONS_MAX): Outcome {
    this.#placedTasks.clear();
    this.#placedNodes.clear();
    this.#placedClaims = [];
    const confirmExplanations = this.#confirmAll();
    const isCutShort = this.#placeAll(nowMs, decisionsMax);
    const explained = this.#explainer.explain(this.#stuck, nowMs);
    return {
      tasks: this.#placedTasks.copy(),
      nodes: this.#placedNodes.copy(),
      claims: this.#placedClaims,
      explanations: [...confirmExplanations, ...explained.explanations],
      hasMore: isCutShort || explained.hasMore,
      wakeAtMs: explained.wakeAtMs,
    };
  }

  /** The number of active tasks on the node, for tests and metrics. */
  activeTasks(node: number): number {
    return this.#nodes.activeTasks(node);
  }

  #forgetShape(shape: number): void {
    const waiting = this.#tasks.length(this.#shapes.queue(shape));
    if (waiting > 0) assert.fail(`${waiting} tasks of shape ${shape} are waiting`);
    this.#shapes.forget(shape);
    this.#failures.forgetShape(shape);
    this.#explainer.forgetShape(shape);
  }

  #place(tasks: Int32Array, shapes: Int32Array): void {
    this.#shapes.check(shapes);
    this.#tasks.enterWaiting(tasks, shapes, this.#shapes.queue(0));
    this.#tally.reservePairs(tasks.length);
    this.#wait(shapes);
  }

  /** Adds service versions to the waiting list. Call it after queueing their tasks. */
  #wait(shapes: Int32Array): void {
    this.#explainer.waits(shapes);
    this.#waiting.add(shapes);
  }

  #confirm(message: Extract<Change, { t: 'confirm' }>): void {
    for (const [index, task] of message.tasks.entries()) {
      const shape = message.shapes[index] ?? -1;
      const node = message.nodes[index] ?? -1;
      assert.ok(this.#shapes.has(shape), `shape ${shape} is not known`);
      this.#nodes.ensure(node);
      this.#tasks.enter(task, shape, node);
      this.#enqueueConfirming(task);
    }
  }

  #enqueueConfirming(task: number): void {
    this.#tasks.enqueue(task, TASK.confirming, CONFIRMING);
    this.#confirmedTo = -1;
  }

  #hold(message: Extract<Change, { t: 'held' }>): void {
    const claims = new Map<number, readonly GenericClaim[]>(
      message.claims.map((held) => [held.task, held.claims]),
    );
    for (const [index, task] of message.tasks.entries()) {
      const node = message.nodes[index] ?? -1;
      this.#nodes.ensure(node);
      // Treated as preassigned, because it is unknown how its node was chosen.
      this.#tasks.enter(task, message.shapes[index] ?? -1, node);
      const isActive = message.active[index] === 1;
      this.#holdings.restore(task, node, isActive, claims.get(task) ?? []);
    }
  }

  #deactivate(task: number): void {
    if (this.#tasks.state(task) !== TASK.held) assert.fail(`task ${task} is on no node`);
    this.#holdings.deactivate(task);
  }

  #fail(task: number, atMs: number): void {
    if (this.#tasks.state(task) !== TASK.held || !this.#tasks.isChosen(task)) return;
    this.#failures.record(this.#tasks.shape(task), this.#tasks.node(task), atMs);
  }

  #forgetTask(task: number): void {
    switch (this.#tasks.state(task)) {
      case TASK.held:
        this.#holdings.release(task);
        break;
      case TASK.waiting:
        this.#waitNoMore(task);
        break;
      case TASK.confirming:
        this.#tasks.unqueue(task, CONFIRMING);
        break;
      default:
        assert.fail(`task ${task} is not known`);
    }
    this.#tasks.leave(task);
    if (this.#avoided.size > 0) this.#avoided.delete(task);
  }

  #waitNoMore(task: number): void {
    const shape = this.#tasks.shape(task);
    const queue = this.#shapes.queue(shape);
    this.#tasks.unqueue(task, queue);
    if (this.#tasks.length(queue) === 0) this.#emptied.push(shape);
  }

  #refuse(tasks: Int32Array): void {
    const shapes = new Int32List();
    for (const task of tasks) {
      if (this.#tasks.state(task) !== TASK.held) assert.fail(`task ${task} is on no node`);
      this.#holdings.release(task);
      if (this.#tasks.isPreset(task)) {
        this.#enqueueConfirming(task);
        continue;
      }
      const shape = this.#tasks.shape(task);
      this.#tasks.enqueue(task, TASK.waiting, this.#shapes.queue(shape));
      shapes.push(shape);
    }
    this.#wait(shapes.copy());
  }

  /** Checks whether each preassigned node can now take its task. */
  #confirmAll(): Explanation[] {
    const { journal } = this.#nodes;
    const explanations: Explanation[] = [];
    if (this.#confirmedTo === journal.head) return explanations;
    let task = this.#tasks.first(CONFIRMING);
    while (task >= 0) {
      const next = this.#tasks.next(task);
      const node = this.#tasks.node(task);
      if (journal.touchedSince(this.#tasks.askedAt(task), node)) {
        this.#tasks.setAskedAt(task, journal.read());
        const failure = this.#confirmOne(task, node);
        if (failure !== PASSES) this.#explainer.reportPreset(task, failure, explanations);
      }
      task = next;
    }
    this.#confirmedTo = journal.read();
    return explanations;
  }

  /**
   * Confirms a task on its preassigned node if it fits.
   *
   * @returns the index of the filter that rejects the node. `PASSES` means that there is nothing to
   * report: the task was confirmed, or the node is not known yet.
   */
  #confirmOne(task: number, node: number): number {
    const shape = this.#tasks.shape(task);
    const facts = this.#nodes.facts(node);
    if (facts === undefined) return PASSES;
    const profile = this.#shapes.profile(shape);
    const replicas = this.#search.againstLimit(shape, node);
    const rest = { nodes: this.#nodes, node, replicas };
    const failure = firstRefusal(profile, verdict(profile, facts), rest);
    if (failure !== PASSES) return failure;
    this.#tasks.unqueue(task, CONFIRMING);
    const claims = this.#holdings.confirm(task, node);
    this.#placedTasks.push(task);
    this.#placedNodes.push(node);
    if (claims.length > 0) this.#placedClaims.push({ task, claims });
    return PASSES;
  }

  /**
   * Places the waiting tasks, one service version at a time.
   *
   * @returns whether it stopped at `decisionsMax` with tasks left that may fit a node
   */
  #placeAll(nowMs: number, decisionsMax: number): boolean {
    const waiting = this.#waiting;
    const stuck = this.#stuck;
    stuck.clear();
    let left = decisionsMax;
    let isCutShort = false;
    let taken = 0;
    for (; taken < waiting.length; taken++) {
      const shape = waiting.at(taken);
      if (shape < 0) continue;
      const queue = this.#shapes.queue(shape);
      const count = this.#tasks.length(queue);
      let rest = count;
      if (count > 0 && !this.#isHopeless(shape)) {
        const placed = this.#placeShape(shape, nowMs, Math.min(left, count));
        left -= placed;
        rest -= placed;
        isCutShort = rest > 0 && this.#shapes.exhaustedAt(shape) < 0;
        if (isCutShort) break;
      }
      if (rest > 0) stuck.push(shape);
      else waiting.drop(shape);
    }
    waiting.putBack(taken, stuck);
    this.#dropEmptied();
    return isCutShort;
  }

  #dropEmptied(): void {
    for (let i = 0; i < this.#emptied.length; i++) {
      const shape = this.#emptied.at(i);
      if (this.#tasks.length(this.#shapes.queue(shape)) === 0) this.#waiting.drop(shape);
    }
    this.#emptied.clear();
  }

  /**
   * Whether this service version's tasks fitted no node in an earlier search, and still fit none.
   */
  #isHopeless(shape: number): boolean {
    const { head } = this.#nodes.journal;
    const exhaustedAt = this.#shapes.exhaustedAt(shape);
    if (exhaustedAt === head) return true;
    const isHopeless =
      this.#shapes.profile(shape).exhaustedAt === head ||
      (exhaustedAt >= 0 && !this.#search.mayFit(shape));
    if (isHopeless) this.#exhaust(shape);
    else if (exhaustedAt >= 0) this.#shapes.setExhaustedAt(shape, -1);
    return isHopeless;
  }

  /** Records that no node can currently take a task of this service version. */
  #exhaust(shape: number): void {
    const head = this.#nodes.journal.read();
    this.#shapes.setExhaustedAt(shape, head);
    // Without a replica limit, the result holds for every service with the same placement
    // requirements.
    const profile = this.#shapes.profile(shape);
    if (profile.replicasMax === Infinity) profile.exhaustedAt = head;
  }

  #placeShape(shape: number, nowMs: number, limit: number): number {
    if (this.#avoided.size === 0) return this.#placeFirst(shape, nowMs, limit);
    let placed = 0;
    for (let avoiding = 0; placed < limit && avoiding < AVOIDING_MAX;) {
      const first = this.#tasks.first(this.#shapes.queue(shape));
      const avoided = this.#avoided.get(first);
      if (avoided !== undefined) avoiding++;
      const wanted = avoided === undefined ? this.#countUntilAvoiding(first, limit - placed) : 1;
      const count = this.#placeFirst(shape, nowMs, wanted, avoided);
      placed += count;
      if (count < wanted) return placed;
    }
    return placed + this.#placeFirst(shape, nowMs, limit - placed);
  }

  /** Counts the queued tasks from `first` up to the next task that has nodes to avoid. */
  #countUntilAvoiding(first: number, limit: number): number {
    let count = 0;
    for (let task = first; count < limit && !this.#avoided.has(task); count++)
      task = this.#tasks.next(task);
    return count;
  }

  /** Places up to `limit` tasks from the front of a service version's queue, in one search. */
  #placeFirst(shape: number, nowMs: number, limit: number, avoided?: Int32Array): number {
    if (limit === 0) return 0;
    if (limit === 1 && avoided === undefined && this.#search.isLone(shape))
      return this.#placeLone(shape);
    const picks = this.#search.run(shape, nowMs, limit, avoided);
    if (picks.length < limit) this.#exhaust(shape);
    const from = this.#placedTasks.length;
    this.#tasks.holdFirst(this.#shapes.queue(shape), picks, this.#placedTasks);
    this.#placedNodes.append(picks.nodes);
    for (const [index, claims] of picks.claims.entries()) {
      this.#claim(this.#placedTasks.at(from + index), claims);
    }
    return picks.length;
  }

  #placeLone(shape: number): number {
    const search = this.#search;
    const node = search.runLone(shape);
    if (node < 0) {
      this.#exhaust(shape);
      return 0;
    }
    const task = this.#tasks.holdOne(this.#shapes.queue(shape), node, search.loneEntry);
    this.#placedTasks.push(task);
    this.#placedNodes.push(node);
    if (search.loneClaims.length > 0) this.#claim(task, search.loneClaims);
    return 1;
  }

  #claim(task: number, claims: readonly GenericClaim[]): void {
    this.#holdings.claim(task, claims);
    this.#placedClaims.push({ task, claims });
  }
}
