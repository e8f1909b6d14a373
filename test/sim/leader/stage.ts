/**
 * A manager on a log in memory, whose leadership comes and goes: all that a leader runs is real, but for
 * threads, time and who calls.
 */
import { NO_AUTHORITIES } from '../../../src/main/ca/testing/no-authorities.ts';
import type { Implementation } from '../../../src/main/rpc/service.ts';
import { implement } from '../../../src/main/rpc/service.ts';
import { controlHandlers } from '../../../src/main/control/control.ts';
import { Dispatcher } from '../../../src/main/dispatcher/dispatcher.ts';
import { secretDrivers } from '../../../src/main/plugins/secret-drivers.ts';
import { Calls } from '../../../src/main/dispatcher/testing/calls.ts';
import { controllersOf } from '../../../src/main/leader/leader.ts';
import { LeaderLab } from '../../../src/main/leader/testing/lab.ts';
import { Nodes } from '../../../src/main/leader/nodes/nodes.ts';
import { Allocation, type Usage } from '../../../src/main/leader/allocation/allocation.ts';
import { Placement } from '../../../src/main/leader/placement/placement.ts';
import { TermStore } from '../../../src/main/store/term-store.ts';
import type { FromAllocator, ToAllocator } from '../../../src/shared/lanes/allocation.ts';
import type { FromPlacement, ToPlacement } from '../../../src/shared/lanes/placement.ts';
import { Allocator } from '../../../src/workers/allocator/core/allocator.ts';
import { Turns as PlacementTurns } from '../../../src/workers/placement/turns.ts';
import { SimulatedThreads } from './threads.ts';
import { storeOf, watchedController } from './writers.ts';

const MANAGER = 'm1';

/** What runs while this manager leads. */
type Term = {
  readonly allocation: Allocation;
  readonly nodes: Nodes;
  readonly threads: {
    allocator: SimulatedThreads<ToAllocator, FromAllocator> | undefined;
    placement: SimulatedThreads<ToPlacement, FromPlacement> | undefined;
  };
};

export class LeaderStage extends LeaderLab {
  readonly calls: Calls<'Dispatcher'>;
  readonly nodeCalls: Calls<'Nodes'>;
  readonly control: Calls<'Control'>;
  readonly #dispatcher: Dispatcher;
  /** What serves term after term. */
  readonly #served = new TermStore(this.store);
  #leading: Term | undefined;
  /** Leadership comes and goes faster than parts begin and end: one after the other. */
  #transition: Promise<void> = Promise.resolve();

  constructor(seed: bigint) {
    super(seed);
    this.#served.end();
    const { env, time } = this;
    this.#dispatcher = new Dispatcher({
      secretDrivers: secretDrivers([]),
      store: storeOf('dispatcher', this.#served),
      env,
      log: this.log,
      nodeId: MANAGER,
      managers: () => [{ peer: { nodeId: MANAGER, addr: '10.0.0.1:2377' }, weight: 10 }],
      turns: time.turns,
    });
    this.calls = new Calls('Dispatcher', this.#dispatcher.implementations);
    this.nodeCalls = new Calls('Nodes', this.#dispatcher.implementations);
    this.control = new Calls('Control', [this.#controlService()]);
  }

  get isLeading(): boolean {
    return this.#leading !== undefined;
  }

  /** A manager begins to lead, once the one before has ended. */
  begin(): void {
    this.end();
    this.#transition = this.#transition.then(() => this.#begin());
  }

  /** Leadership is lost at this very moment. */
  end(): void {
    this.depose();
    this.#served.end();
    this.#leading = undefined;
    this.#transition = this.#transition.then(() => this.#end());
  }

  async #end(): Promise<void> {
    await this.#dispatcher.stop(false);
    await this.close();
  }

  /** How full each network is, as the allocator counts. */
  async usage(): Promise<ReadonlyMap<string, Usage>> {
    return (await this.#leading?.allocation.usage()) ?? new Map<string, Usage>();
  }

  /** A thread dies in the midst of what it says. */
  breakThread(which: 'allocator' | 'placement'): void {
    const threads = this.#leading?.threads[which];
    if (threads !== undefined) threads.breakNext = true;
  }

  async #begin(): Promise<void> {
    this.lead((leading) => {
      const { time, random } = this;
      const partOf = (name: string) => ({ ...leading, store: storeOf(name, leading.store) });
      const threads: Term['threads'] = { allocator: undefined, placement: undefined };
      const allocation = new Allocation(
        partOf('allocation'),
        (options) =>
          (threads.allocator = new SimulatedThreads(options, { time, random }, (lane) => {
            const core = new Allocator();
            return {
              handle: (messages) => {
                for (const answer of core.step(messages)) lane.send(answer);
                return undefined;
              },
            };
          })),
      );
      const placement = new Placement(
        partOf('placement'),
        (options) =>
          (threads.placement = new SimulatedThreads(options, { time, random }, (lane) => {
            const core = new PlacementTurns();
            return {
              handle: (messages) => {
                const errorMs = this.clockErrorMs;
                const againMs = core.handle(messages, lane, time.nowMs() + errorMs);
                return againMs === undefined ? undefined : againMs - errorMs;
              },
            };
          })),
      );
      const nodes = new Nodes(partOf('nodes'), { callersWait: () => false, turns: time.turns });
      this.#leading = { allocation, nodes, threads };
      return [...controllersOf(leading), allocation, placement, nodes].map(watchedController);
    });
    const term = this.#leading;
    this.#served.begin();
    await this.open();
    // Leadership may have been lost meanwhile.
    if (term !== undefined && term === this.#leading) this.#dispatcher.start(term.nodes);
  }

  #controlService(): Implementation {
    const { store, env, time } = this;
    return implement(
      'Control',
      controlHandlers({
        store,
        env,
        members: { byNode: () => undefined, judgeRemoval: () => ({ allowed: true, missing: '' }) },
        keys: { newJoinToken: () => 'token', newUnlockKey: () => Uint8Array.of(1) },
        authorities: NO_AUTHORITIES,
        secretDriverProblem: async () => 'not found',
        nextTurn: () => new Promise((resolve) => void time.turns.soon(resolve)),
      }),
    );
  }
}
