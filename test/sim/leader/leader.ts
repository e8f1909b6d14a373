/** What one manager runs whenever it leads: all of it is real, but for threads, time and who calls. */
import { NO_AUTHORITIES } from '../../../src/main/cluster/ca/testing/no-authorities.ts';
import type { ControlContext, Members } from '../../../src/main/orchestration/control/context.ts';
import { controlHandlers } from '../../../src/main/orchestration/control/control.ts';
import { operatorHandlers } from '../../../src/main/orchestration/control/operator.ts';
import { runHandlers } from '../../../src/main/orchestration/control/runs.ts';
import { Dispatcher } from '../../../src/main/orchestration/dispatcher/dispatcher.ts';
import { Calls } from '../../../src/main/orchestration/dispatcher/testing/calls.ts';
import {
  Allocation,
  type Usage,
} from '../../../src/main/orchestration/leader/allocation/allocation.ts';
import type { LeaderClock } from '../../../src/main/orchestration/leader/clock.ts';
import type { Job, JobTerm, Leading } from '../../../src/main/cluster/store/controller.ts';
import { controllersOf } from '../../../src/main/orchestration/leader/leader.ts';
import { drainChecks } from '../../../src/main/orchestration/leader/drain/checks.ts';
import { LeaderLoop } from '../../../src/main/orchestration/leader/loop.ts';
import { Placement } from '../../../src/main/orchestration/leader/placement/placement.ts';
import { DRAFTS } from '../../../src/main/orchestration/leader/services/early-placement.ts';
import { canTake } from '../../../src/main/orchestration/leader/volume-moves/targets.ts';
import type { VolumeWork } from '../../../src/main/orchestration/leader/volume-moves/context.ts';
import { NO_VOLUME_WORK } from '../../../src/main/orchestration/leader/volume-moves/volume-moves.ts';
import type { Log } from '../../../src/main/log.ts';
import { secretDrivers } from '../../../src/main/base/plugins/secret-drivers.ts';
import { implement, type Implementation } from '../../../src/main/cluster/rpc/service.ts';
import { refusal } from '../../../src/main/cluster/store/refusals.ts';
import { TermStore } from '../../../src/main/cluster/store/term-store.ts';
import type { Store } from '../../../src/main/cluster/store/transaction.ts';
import { JobBoard } from '../../../src/main/workloads/volumes/moves/job-board.ts';
import { NodeVolumes } from '../../../src/main/workloads/volumes/node-volumes.ts';
import { fileCopier } from '../../../src/main/orchestration/leader/volumes/file-copier.ts';
import { sentDirectories } from '../../../src/main/orchestration/leader/volumes/sent-directories.ts';
import type { Env } from '../../../src/shared/kit/env.ts';
import type { Task } from '../../../src/shared/wire/gen/objects.ts';
import { TaskState } from '../../../src/shared/wire/gen/types.ts';
import type { Init } from '../../../src/shared/wire/runtime.ts';
import type { World } from '../world.ts';
import { type Breakable, openAllocator, openPlacement, type Thread } from './cores.ts';
import { logOf } from './log.ts';
import { WitnessedNodes } from './witnessed-nodes.ts';
import { storeOf, watchedController } from './writers.ts';
import type { NodeCalls } from '../../../src/main/orchestration/leader/services/slots.ts';
import {
  NO_INVENTORY,
  type StorageOf,
  type VolumeInventory,
} from '../../../src/main/workloads/volumes/inventory.ts';
import { VolumeStorage } from '../../../src/shared/wire/gen/volume_records.ts';
import { LeaseBoard } from '../../../src/main/workloads/volumes/leases/lease-board.ts';
import { leasedVolumes } from '../../../src/main/workloads/volumes/leases/leased-volumes.ts';

/** So small that a service of a few tasks needs several waves, and two services reach the maximum. */
const FEW_DRAFTS = { ...DRAFTS, atOnce: 2, perWave: 4, few: 1, max: 7 };

/** The manager's process. */
export type Host = {
  readonly name: string;
  readonly world: World;
  readonly store: Store;
  /** That of the term that begins now. */
  readonly clock: () => LeaderClock;
  /** How far the machine's clock is off. */
  readonly clockErrorMs: () => number;
};

/** What runs while this manager leads. */
type Term = {
  readonly loop: LeaderLoop;
  readonly allocation: Allocation;
  readonly placement: Placement;
};

export class SimulatedLeader {
  readonly calls: Calls<'Dispatcher'>;
  readonly nodeCalls: Calls<'Nodes'>;
  readonly volumeJobs: Calls<'VolumeJobs'>;
  readonly control: Calls<'Control'>;
  readonly operator: Calls<'Operator'>;
  /** `Control`, `Operator` and `Runs`. */
  readonly services: readonly Implementation[];
  /** What nodes call: the dispatcher's services and `VolumeJobs`. */
  readonly nodeServices: readonly Implementation[];
  /** Those of each term. */
  jobs: (term: JobTerm) => readonly Job[] = () => [];
  readonly leases: LeaseBoard;
  /** For each node that has reported: where it keeps a volume. */
  readonly inventories = new Map<string, (name: string) => VolumeStorage>();
  /** What placement knows of the nodes' volumes, from the next term on. */
  inventory: VolumeInventory | undefined;
  /** What nodes answer to the leader's questions, from the next term on. */
  answers: NodeCalls | undefined;
  /** What a node's traffic process offers. */
  leaseOffer: NonNullable<VolumeWork['leaseOffer']> = () => Promise.resolve(undefined);
  /** A node's raft member. */
  memberOf: Members['byNode'] = () => undefined;
  /** For writes that no client could make. */
  readonly store: Store;
  readonly #host: Host;
  readonly #env: Env;
  readonly #log: Log;
  readonly #dispatcher: Dispatcher;
  readonly #jobBoard: JobBoard;
  /** What serves term after term. */
  readonly #served: TermStore;
  readonly #threads = new Map<Thread, Breakable>();
  #nodeVolumes: NodeVolumes | undefined;
  #failsNextCreation = false;
  /** From the moment in which leadership was gained until it is lost. */
  #granted: TermStore | undefined;
  /** The last one that began. */
  #term: Term | undefined;
  /** Leadership comes and goes faster than parts begin and end: one after the other. */
  #transition: Promise<void> = Promise.resolve();

  constructor(host: Host) {
    const { name, world, store, clock } = (this.#host = host);
    this.store = store;
    this.#env = { ...world.env(() => clock().nowMs()), wallMs: () => clock().wallMs() };
    this.#log = logOf(world);
    this.#served = new TermStore(store);
    this.#served.end();
    this.#dispatcher = new Dispatcher({
      secretDrivers: secretDrivers([]),
      store: storeOf('dispatcher', this.#served),
      env: this.#env,
      log: this.#log,
      nodeId: name,
      managers: () => [{ peer: { nodeId: name, addr: '10.0.0.1:2377' }, weight: 10 }],
      turns: world.time.turns,
      // The clusters are small, and would otherwise seldom have a batch in flight when a fault strikes.
      alwaysGathers: true,
    });
    this.calls = new Calls('Dispatcher', this.#dispatcher.implementations);
    this.nodeCalls = new Calls('Nodes', this.#dispatcher.implementations);
    this.#jobBoard = new JobBoard({
      store: this.#served,
      env: this.#env,
      withLogin: (_view, task) => task,
      restoreOrder: (_view, { id }) => Buffer.from(id),
    });
    this.leases = new LeaseBoard({
      nowMs: world.time.turns.nowMs,
      // Its scenarios have one manager. test/sim/failover has deposed leaders.
      confirmTerm: () => Promise.resolve(),
      volumesFor: (nodeId, request) => store.view((view) => leasedVolumes(view, nodeId, request)),
    });
    this.volumeJobs = new Calls('VolumeJobs', [this.#jobBoard.implementation]);
    this.nodeServices = [...this.#dispatcher.implementations, this.#jobBoard.implementation];
    const context = this.#controlContext();
    this.services = [
      implement('Control', controlHandlers(context)),
      implement('Operator', operatorHandlers(context)),
      implement('Runs', runHandlers(context)),
    ];
    this.control = new Calls('Control', this.services);
    this.operator = new Calls('Operator', this.services);
  }

  readonly storageOf: StorageOf = (nodeId, name) =>
    this.inventories.get(nodeId)?.(name) ?? VolumeStorage.UNCHANGED;

  /** Lets nodes report their volumes. Call it before the first term. Returns the context of the volumes API. */
  acceptVolumeReports() {
    const nodes = (this.#nodeVolumes = new NodeVolumes(this.#served, this.#env, this.#log));
    this.inventory = nodes;
    return {
      store: this.store,
      env: this.#env,
      nodes,
      reports: this.#jobBoard,
      ...this.drainChecks(),
    };
  }

  #work() {
    return {
      ...NO_VOLUME_WORK,
      reports: this.#jobBoard,
      leases: this.leases,
      leaseOffer: (...question: Parameters<SimulatedLeader['leaseOffer']>) =>
        this.leaseOffer(...question),
      storageOf: this.storageOf,
    };
  }

  /** What `consequencesService` needs to say what a drain does. */
  drainChecks() {
    const { store, inventory = NO_INVENTORY } = this;
    return drainChecks({
      store,
      env: this.#env,
      log: this.#log,
      inventory,
      work: () => this.#work(),
    });
  }

  get reports(): JobBoard {
    return this.#jobBoard;
  }

  get isLeading(): boolean {
    return this.#granted !== undefined;
  }

  /** It begins to lead, once what ran before has ended. */
  begin(): void {
    const store = (this.#granted = new TermStore(this.store));
    this.#next(() => this.#begin(store));
  }

  /** Leadership is lost at this very moment. */
  end(): void {
    this.#served.end();
    this.#granted?.end();
    this.#granted = undefined;
    this.#threads.clear();
    this.#next(() => this.#end());
  }

  /** How full each network is, as the allocator counts. */
  async usage(): Promise<ReadonlyMap<string, Usage>> {
    return (await this.#term?.allocation.usage()) ?? new Map<string, Usage>();
  }

  /** A thread dies in the midst of what it says. */
  breakThread(which: Thread): void {
    const threads = this.#threads.get(which);
    if (threads !== undefined) threads.breakNext = true;
  }

  hangThread(which: Thread, ms: number): void {
    this.#threads.get(which)?.hang(ms);
  }

  /** The next write that creates placed tasks is rejected. */
  failNextCreation(): void {
    this.#failsNextCreation = true;
  }

  /** The tasks and drafts that have a number in one of the threads. */
  mirroredIds(): readonly string[] {
    const term = this.#term;
    return [...(term?.placement.mirroredIds() ?? []), ...(term?.allocation.mirroredIds() ?? [])];
  }

  readonly #onCreate = ({ status }: Init<Task>): void => {
    if (!this.#failsNextCreation || status?.state !== TaskState.ASSIGNED) return;
    this.#failsNextCreation = false;
    throw refusal('TOO_LARGE');
  };

  #next(change: () => Promise<void>): void {
    this.#transition = this.#transition.then(change).catch(this.#host.world.fail);
  }

  async #begin(store: TermStore): Promise<void> {
    if (store.signal.aborted) return;
    const { turns } = this.#host.world.time;
    const log = this.#log;
    const leading = { store, env: this.#env, log };
    const partOf = (name: string): Leading => ({ ...leading, store: storeOf(name, store) });
    const { world, clockErrorMs } = this.#host;
    const allocation = new Allocation(partOf('allocation'), openAllocator(world, this.#threads));
    const placement = new Placement(
      partOf('placement'),
      openPlacement(world, this.#threads, clockErrorMs),
      this.inventory,
      canTake,
    );
    const nodes = new WitnessedNodes(partOf('nodes'), world, this.#host.name);
    const loop = new LeaderLoop({ store, clock: this.#host.clock(), turns, log });
    this.#term = { loop, allocation, placement };
    this.#host.world.leaderships += 1;
    this.#served.begin();
    this.leases.start();
    const work = this.#work();
    const early = { placement, allocation: allocation.drafts, limits: FEW_DRAFTS };
    const controllers = controllersOf(leading, work, this.answers, early);
    const sent = this.#nodeVolumes ? [sentDirectories(leading, this.#nodeVolumes)] : [];
    const files = this.inventory ? [fileCopier(leading, this.inventory)] : [];
    const all = [...controllers, ...sent, ...files, allocation, placement, nodes];
    loop.start(
      all.map((controller) => watchedController(controller, this.#onCreate)),
      this.jobs({ ...leading, signal: loop.signal }),
    );
    await loop.open();
    // Leadership may have been lost meanwhile.
    if (store.signal.aborted) return;
    this.#nodeVolumes?.start();
    this.#jobBoard.start();
    this.#dispatcher.start(nodes);
  }

  async #end(): Promise<void> {
    const term = this.#term;
    this.#term = undefined;
    this.#jobBoard.stop();
    this.#nodeVolumes?.stop();
    this.leases.stop();
    await this.#dispatcher.stop(false);
    await term?.loop.close();
  }

  #controlContext(): ControlContext {
    const { turns } = this.#host.world.time;
    return {
      store: this.store,
      env: this.#env,
      members: {
        byNode: (nodeId) => this.memberOf(nodeId),
        judgeRemoval: () => ({ allowed: true, missing: '' }),
      },
      keys: { newJoinToken: () => 'token', newUnlockKey: () => Uint8Array.of(1) },
      authorities: NO_AUTHORITIES,
      secretDriverProblem: async () => 'not found',
      nextTurn: () => new Promise((resolve) => void turns.soon(resolve)),
    };
  }
}
