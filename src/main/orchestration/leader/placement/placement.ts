/**
 * The placement controller. It sends commits to the placement thread and writes its decisions.
 *
 * There is no batching delay: a commit updates the mirror, the next reconcile sends the changes,
 * and the thread decides immediately. Each decision is validated against the head. The task must
 * still be pending and desired, and its service must exist. The node must be READY and ACTIVE, have
 * the chosen devices and the volumes' data, and suit the task's networks. The thread undoes an
 * invalid decision and retries it after the commit that invalidated it.
 */
import type {
  Explanation,
  FromPlacement,
  ToPlacement,
} from '../../../../shared/lanes/placement.ts';
import type { GenericClaim } from '../../../../shared/model/placement/profile.ts';
import { ASSIGNED_MESSAGE } from '../../../../shared/model/networks/allocation.ts';
import { timestampOf } from '../../../../shared/model/time.ts';
import { TaskState, TaskStatus } from '../../../../shared/wire/gen/types.ts';
import type { Change, TaskPatch, Transaction } from '../../../cluster/store/transaction.ts';
import type {
  OpenThreads,
  Outlet,
  ThreadStats,
  Threads,
} from '../../../base/threads/thread-options.ts';
import { ThreadPool } from '../../../base/threads/thread-pool.ts';
import { workerEntry } from '../../../base/threads/entry.ts';
import { NO_INVENTORY, type VolumeInventory } from '../../../workloads/volumes/inventory.ts';
import type {
  Controller,
  Leading,
  Reconciliation,
  Enqueue,
} from '../../../cluster/store/controller.ts';
import { releaseAddress } from '../../../workloads/volumes/node-data/kept-addresses.ts';
import { claimDirectories } from '../volumes/data-pin.ts';
import { hasData } from '../volumes/task-pin.ts';
import { VolumeClaims } from '../volumes/claim.ts';
import type { Pin } from '../volumes/pin.ts';
import { claimOwnNode } from '../volumes/source-pin.ts';
import type { CanTake } from '../volumes/stack-pin.ts';
import { WaitingTasks } from '../volumes/waiting-tasks.ts';
import type { NodeReservation, TaskModel } from '../mirror/drafts.ts';
import { PlacementDrafts } from './drafts.ts';
import { genericResources, isOffered } from '../../../../shared/model/placement/facts.ts';
import { isAvailable, isOnlyDrained } from '../../../../shared/model/nodes/node-status.ts';
import { LeavingTasks } from './leaving-tasks.ts';
import { isObsolete } from './meaning.ts';
import { PlacementMirror, type Proposal } from './mirror.ts';
import { inPieces } from './pieces.ts';
import { TaskNetworks } from './task-networks.ts';
import { PlacementVerdicts } from './verdicts.ts';

/** The controller's only key. */
const THREAD = 'thread';
/** Maximum nodes, and maximum tasks, per sync. */
const SYNC_BATCH = 1_000;
/** Obsolete tasks shut down per write. */
const ENDED_AT_ONCE = 100;
/** Reading from the thread pauses above this many uncommitted decisions. */
const PROPOSED_MAX = 50_000;

/** Time for the thread to exit; its results are no longer needed. */
const STOP_DEADLINE_MS = 250;

/** The status message for a preassigned node. */
const CONFIRMED = 'scheduler confirmed task can run on preassigned node';

const NO_CLAIMS: readonly GenericClaim[] = [];

export class Placement implements Controller {
  readonly name = 'placement';
  readonly #leading: Leading;
  readonly #networks = new TaskNetworks();
  readonly #mirror = new PlacementMirror(
    (row) => this.#withVolumes.add(row),
    (row) => this.#networks.rulesOf(row),
    (row) => this.#leaving.has(row),
  );
  readonly #leaving: LeavingTasks;
  readonly #withVolumes: WaitingTasks;
  readonly #claims: VolumeClaims;
  readonly #verdicts = new PlacementVerdicts();
  readonly #drafts: PlacementDrafts;
  readonly #threads: Threads<ToPlacement>;
  /** IDs of pending tasks that are no longer meant to run. */
  readonly #obsolete: string[] = [];
  /** Decisions that were refused, to be tried again after the next commit or report of a node. */
  readonly #refused: Proposal[] = [];
  /** Whether the thread's initial sync is incomplete. */
  #isRestoring = true;
  #isStopped = false;
  #enqueue: () => void = () => undefined;
  readonly #writes = new Set<Promise<void>>();

  /** @param open replaced in simulations */
  constructor(
    leading: Leading,
    open: OpenThreads<ToPlacement, FromPlacement> = (options) => new ThreadPool(options),
    inventory: VolumeInventory = NO_INVENTORY,
    canTake?: CanTake,
  ) {
    this.#leading = leading;
    this.#leaving = new LeavingTasks(leading.store, (row) => this.#mirror.recount(row));
    this.#withVolumes = new WaitingTasks(leading.store, inventory, canTake);
    const repin = (): void => {
      if (this.#isStopped) return;
      this.#withVolumes.refresh('all', (row) => this.#mirror.repin(row));
      this.#retryRefused();
      if (this.#mirror.hasNews) this.#enqueue();
    };
    inventory.watchContainers?.(repin);
    if (inventory.paths) inventory.paths.onChange = repin;
    this.#claims = new VolumeClaims(leading.env, inventory);
    this.#drafts = new PlacementDrafts({
      store: leading.store,
      mirror: this.#mirror,
      leaving: this.#leaving,
      networks: this.#networks,
      withVolumes: this.#withVolumes,
      verdicts: this.#verdicts,
      enqueue: () => this.#enqueue(),
    });
    this.#threads = open({
      name: 'placement',
      entry: workerEntry('placement'),
      threads: 1,
      resourceLimits: {},
      log: leading.log,
      onStart: () => this.#resync(),
      onMessages: (messages) => this.#take(messages),
      cut: inPieces,
    });
  }

  async open(enqueue: Enqueue): Promise<AsyncDisposable> {
    this.#enqueue = () => enqueue(THREAD);
    await this.#threads.start();
    return { [Symbol.asyncDispose]: () => this.#stop() };
  }

  /** Stops the thread; resolves when its earlier decisions are written. */
  async #stop(): Promise<void> {
    this.#isStopped = true;
    await this.#threads.stop(STOP_DEADLINE_MS);
    await Promise.allSettled(this.#writes);
  }

  /** For tests: terminates the thread, as a crash would. */
  async kill(): Promise<void> {
    await this.#threads.kill(0);
  }

  /**
   * The message counters of the placement thread, and the number of tasks that it has been sent.
   */
  stats(): ThreadStats & { tasks: number } {
    const [thread] = this.#threads.stats();
    if (thread === undefined) throw new Error('placement must have exactly one thread');
    return { ...thread, tasks: this.#mirror.size };
  }

  /** For tests: the tasks and drafts that wait for a node or hold one. */
  mirroredIds(): readonly string[] {
    return this.#mirror.ids();
  }

  canReserve(model: TaskModel): boolean {
    return this.#drafts.canReserve(model);
  }

  reserve(model: TaskModel): NodeReservation {
    return this.#drafts.reserve(model);
  }

  onChanges(changes: readonly Change[], enqueue: Enqueue): void {
    for (const change of changes) this.#note(change);
    this.#withVolumes.refresh(changes, (row) => this.#mirror.repin(row));
    this.#refreshNetworkRules();
    this.#retryRefused();
    if (this.#mirror.hasNews || this.#obsolete.length > 0) enqueue(THREAD);
  }

  #retryRefused(): void {
    for (const proposal of this.#refused.splice(0)) this.#mirror.refused(proposal, false);
  }

  #refreshNetworkRules(): void {
    const ids = this.#networks.refresh();
    if (ids.length === 0) return;
    this.#leading.store.view((view) => {
      for (const row of ids.flatMap((id) => view.tasks.get(id) ?? [])) this.#mirror.repin(row);
    });
  }

  #note(change: Change): void {
    this.#networks.note(change);
    this.#leaving.note(change);
    switch (change.kind) {
      case 'task':
        this.#withVolumes.note(change);
        if (change.action === 'remove') return this.#mirror.taskGone(change.object);
        if (isObsolete(change.object)) this.#obsolete.push(change.object.id);
        return this.#mirror.task(change.object);
      case 'node':
        if (change.action === 'update') this.#drafts.noteNode(change.old, change.object);
        return this.#mirror.nodes.changed(change.object.id);
      case 'service':
        return this.#mirror.shapes.serviceChanged(change.object.id);
      case 'network':
      case 'cluster':
      case 'secret':
      case 'config':
      case 'resource':
      case 'extension':
      case 'volume':
        return;
    }
  }

  /** Starts the initial sync of a new thread. */
  #resync(): void {
    this.#isRestoring = true;
    this.#mirror.forgetSent();
    this.#drafts.waits.threadReplaced();
    this.#enqueue();
  }

  *reconcile(): Reconciliation {
    while (this.#obsolete.length > 0) {
      const ids = this.#obsolete.splice(0, ENDED_AT_ONCE);
      yield (tx) => endObsolete(tx, ids);
    }
    while (this.#mirror.hasNews) {
      const lane = this.#threads.lane(0);
      if (lane === undefined) return undefined; // the next thread gets a full sync
      if (lane.full) {
        yield lane.ready();
        continue;
      }
      this.#sync(lane);
      if (this.#mirror.pending === 0) return undefined;
      yield undefined;
    }
    return undefined;
  }

  #sync(lane: Outlet<ToPlacement>): void {
    const { store, env } = this.#leading;
    // A new thread decides only after a full sync, which includes its predecessor's decisions.
    const isBehind = this.#mirror.proposed > 0 || this.#mirror.pending > SYNC_BATCH;
    if (this.#isRestoring && !isBehind) this.#isRestoring = false;
    const how = { nowMs: env.nowMs(), limit: SYNC_BATCH, decide: !this.#isRestoring };
    const send = (message: ToPlacement): void => {
      lane.send(message);
      if (message.t === 'turn') this.#drafts.waits.sent(message.turn);
    };
    store.view((view) => this.#mirror.sync(view, how, send));
  }

  /** Handles the thread's messages. */
  #take(messages: readonly FromPlacement[]): void | Promise<void> {
    if (this.#isStopped) return;
    const decisions: Proposal[] = [];
    const explanations: Explanation[] = [];
    for (const message of messages) {
      switch (message.t) {
        case 'placed':
          this.#collect(message, decisions);
          break;
        case 'waiting':
          explanations.push(...message.explanations);
          break;
        case 'turned':
          this.#mirror.turned(message.turn);
          this.#drafts.waits.turned(message.turn);
          break;
      }
    }
    if (decisions.length > 0) this.#propose(decisions);
    if (explanations.length > 0) this.#explain(explanations);
    if (this.#mirror.proposed > PROPOSED_MAX) return this.#settled();
  }

  async #settled(): Promise<void> {
    await Promise.allSettled(this.#writes);
  }

  #collect(placed: Extract<FromPlacement, { t: 'placed' }>, decisions: Proposal[]): void {
    const { tasks, nodes } = placed;
    const claimsOf = new Map(placed.claims.map((held) => [held.task, held.claims]));
    for (let i = 0; i < tasks.length; i++) {
      const task = tasks[i] ?? -1;
      const claims = claimsOf.size === 0 ? NO_CLAIMS : (claimsOf.get(task) ?? NO_CLAIMS);
      const decision = this.#mirror.decided(task, nodes[i] ?? -1, claims);
      if (decision === undefined) continue;
      const draft = this.#mirror.draftAt(task);
      if (draft === undefined) decisions.push(decision);
      else draft.nodeId = decision.nodeId;
    }
  }

  #propose(decisions: readonly Proposal[]): void {
    const { store, env } = this.#leading;
    const timestamp = timestampOf(env.nowMs());
    const state = TaskState.ASSIGNED;
    const chosen = TaskStatus.create({ state, timestamp, message: ASSIGNED_MESSAGE });
    const confirmed = TaskStatus.create({ state, timestamp, message: CONFIRMED });
    const written = store.batch(decisions, (tx, decision) => {
      const answer = this.#check(tx, decision);
      if (answer === 'over') return this.#mirror.refused(decision, true);
      if (answer === 'later') return this.#later(decision);
      const { taskId, nodeId } = decision;
      const fits = this.#networks.allows(taskId, nodeId) && this.#claimVolumes(tx, decision);
      if (!fits) return this.#elsewhere(decision);
      this.#networks.propose(taskId, nodeId);
      const preset = answer === 'confirmed' ? tx.tasks.get(taskId, decision.place) : undefined;
      if (preset !== undefined) claimOwnNode(tx, preset, env.newId);
      const status = answer === 'confirmed' ? confirmed : chosen;
      tx.tasks.patch(taskId, assignment(decision, status), decision.place);
    });
    // Retry only after a commit, so that a failing store does not keep the thread busy.
    this.#track(written, () => {
      for (const decision of decisions) {
        this.#networks.propose(decision.taskId, undefined);
        this.#refused.push(decision);
      }
    });
  }

  /** Validates a decision against the store, including its uncommitted writes. */
  #check(tx: Transaction, decision: Proposal): 'chosen' | 'confirmed' | 'over' | 'later' {
    const { taskId, place, node, nodeId, claims } = decision;
    const row = tx.tasks.get(taskId, place);
    if (row === undefined || row.state !== TaskState.PENDING || isObsolete(row)) return 'over';
    const { nodeId: preset, serviceId } = row;
    if (preset !== '' && preset !== nodeId) return 'over';
    if (serviceId !== '' && tx.services.get(serviceId) === undefined) return 'over';
    const takesIt =
      this.#verdicts.isAvailable(tx, node, nodeId) || this.#outlastsDrain(tx, decision);
    if (!takesIt) return 'later';
    if (claims.length > 0 && !isOffered(tx.nodes.get(nodeId), claims)) return 'later';
    return preset === '' ? 'chosen' : 'confirmed';
  }

  #outlastsDrain(view: Transaction, { taskId, nodeId }: Proposal): boolean {
    const pin = this.#withVolumes.pinOf(taskId);
    return pin?.outlastsDrain === true && isOnlyDrained(view.nodes.get(nodeId));
  }

  /** @returns false if the task's data is on another node */
  #claimVolumes(tx: Transaction, { taskId, place, nodeId }: Proposal): boolean {
    if (this.#withVolumes.pinOf(taskId) === undefined) return true;
    const row = tx.tasks.get(taskId, place);
    const node = tx.nodes.get(nodeId);
    if (row === undefined || node === undefined || !hasData(tx, row, node)) return false;
    if (!this.#withVolumes.claim(tx, row, node, this.#leading.env.newId)) return false;
    if (!this.#claims.claim(tx, row, node)) return false;
    claimDirectories(tx, row, node, this.#leading.env);
    releaseAddress(tx, row, this.#leading.env.newId);
    return true;
  }

  /**
   * Requeues a task whose data turned out to be on another node. The write that says so was
   * committed after the thread's decision, or is about to be.
   */
  #elsewhere(decision: Proposal): void {
    if (this.#mirror.isStale(decision)) this.#mirror.refused(decision, false);
    else this.#refused.push(decision);
  }

  /** Retries a decision once the change that invalidated it has been committed. */
  #later(decision: Proposal): void {
    const known = this.#leading.store.view((view) => view.nodes.get(decision.nodeId));
    const seemsRight =
      known !== undefined && isAvailable(known) && isOffered(known, decision.claims);
    if (seemsRight) this.#refused.push(decision);
    else this.#mirror.refused(decision, false);
  }

  #explain(explanations: readonly Explanation[]): void {
    const sent = explanations.flatMap(({ tasks, text }) =>
      Array.from(tasks, (task) => ({ taskId: this.#mirror.waitingId(task) ?? '', text })),
    );
    const written = this.#leading.store.batch(sent, (tx, { taskId, text: reason }) => {
      const text = withPin(reason, this.#withVolumes.pinOf(taskId));
      const row = tx.tasks.get(taskId);
      if (row === undefined || row.state !== TaskState.PENDING) return;
      if (isObsolete(row) || row.err === text) return;
      tx.tasks.patch(row.id, { err: text });
    });
    this.#track(written, () => undefined);
  }

  /** Tracks a write until it settles; calls `failed` if it does not commit. */
  #track(written: Promise<void>, failed: () => void): void {
    const tracked = written
      .catch((error: unknown) => {
        this.#leading.log.warn({ error }, 'cannot write task placements');
        failed();
      })
      .finally(() => {
        this.#writes.delete(tracked);
        this.#enqueue();
      });
    this.#writes.add(tracked);
  }
}

/** Adds to the reason why a task is pending that its volumes tie it to a node, if they do. */
function withPin(reason: string, pin: Pin | undefined): string {
  if (pin?.homes === undefined) return reason;
  return pin.problem === '' ? `${pin.lead}: ${reason}` : pin.problem;
}

/** Shuts down unplaced tasks that are no longer desired, since no agent will. */
function endObsolete(tx: Transaction, ids: readonly string[]): void {
  for (const id of ids) {
    const row = tx.tasks.get(id);
    if (row !== undefined && isObsolete(row)) {
      tx.tasks.patch(id, { state: TaskState.SHUTDOWN, err: '' });
    }
  }
}

function assignment({ nodeId, claims }: Proposal, status: TaskStatus): TaskPatch {
  if (claims.length === 0) return { nodeId, status };
  return { nodeId, status, assignedGenericResources: genericResources(claims) };
}
