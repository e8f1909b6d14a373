/**
 * Three managers of the group's simulation, each of which runs the leader when raft says so. What one manager alone
 * can't show: the next leader has its store from bytes or a snapshot, and another clock; what its predecessor was
 * refused may commit after all; and one that is cut off goes on serving its workers for a while.
 */
import assert from 'node:assert/strict';
import {
  type MemoryLog,
  openMemoryStore,
} from '../../../src/main/cluster/store/testing/memory-log.ts';
import type { Store } from '../../../src/main/cluster/store/transaction.ts';
import type { View } from '../../../src/main/cluster/store/view.ts';
import { Checks } from '../checks.ts';
import { type Group, type Life, SimulatedManager, type Tenant } from '../manager.ts';
import { SimulatedNetwork } from '../network.ts';
import type { World } from '../world.ts';
import { SimulatedLeader } from './leader.ts';
import type { Stage } from './stage.ts';

const NAMES = ['m1', 'm2', 'm3'];
/** Slower than a real group's: heartbeats would be most of a run, and show nothing. */
const TICK_MS = 4000;
/** Longer than others take to elect a leader. */
const STALL_MS_MAX = 30_000;
const CLOCK_ERRORS_MS = [0, 0, 0, -60_000, 60_000, -3_600_000, 3_600_000];

/** One life of a manager. */
type Member = { readonly life: Life; readonly leader: SimulatedLeader };

export class GroupStage implements Stage {
  /** It gets each entry when the first manager applies it: so the checks read what the bytes say. */
  readonly store: Store;
  /** Few seeds have a group, so each has many leaders. */
  readonly lossPercent = 20;
  readonly #committed: MemoryLog;
  readonly #world: World;
  readonly #network: SimulatedNetwork;
  readonly #managers: readonly SimulatedManager[];
  /** The last life of each. */
  readonly #members = new Map<SimulatedManager, Member>();
  /** The latest time at which a leadership ended, by its own clock. */
  #ledUntilMs = 0;
  #lastLeader: SimulatedManager | undefined;

  constructor(world: World) {
    this.#world = world;
    this.#network = new SimulatedNetwork(world);
    const { store, log } = openMemoryStore(world.env(this.nowMs));
    this.store = store;
    this.#committed = log;
    const group = this.#newGroup();
    this.#managers = NAMES.map((name) => new SimulatedManager(name, group, 'skein'));
    for (const manager of this.#managers) manager.clockOffsetMs = world.pick(CLOCK_ERRORS_MS);
  }

  readonly nowMs = (): number => {
    const leading = [...this.#members.values()].filter(({ leader }) => leader.isLeading);
    return Math.max(this.#ledUntilMs, ...leading.map(({ life }) => life.clock.nowMs()));
  };

  leader(): SimulatedLeader {
    return this.#memberOf(this.#pickLeading()).leader;
  }

  async open(): Promise<void> {
    const managers = this.#managers;
    const members = managers.map((manager, at) => manager.memberAs(BigInt(at + 1)));
    await Promise.all(
      managers.map((manager, at) => manager.found(members[at] ?? assert.fail(), members)),
    );
    for (const manager of managers) manager.start();
  }

  begin(): void {
    this.#bringBack();
    const from = this.#pickLeading();
    const to = this.#world.pick(this.#managers.filter((manager) => manager !== from));
    if (from.leading) from.driver?.transferLeadership(this.#raftIdOf(to));
  }

  end(): void {
    const world = this.#world;
    // Mostly a majority is left.
    if (world.chance(80)) this.#bringBack();
    const lost = this.#pickLeading();
    const others = this.#managers.filter((manager) => manager !== lost);
    const ways: Readonly<Record<string, () => void>> = {
      'is killed': () => {
        lost.crash();
        for (const { driver } of others) driver?.reportGone(this.#raftIdOf(lost));
      },
      'is not heard': () => others.forEach(({ name }) => this.#network.cut(lost.name, name)),
      'hears nobody': () => others.forEach(({ name }) => this.#network.cut(name, lost.name)),
      // Only raft and the store do: so it goes on serving while another leads.
      'stands still': () => lost.stall(world.upTo(STALL_MS_MAX)),
    };
    const [how, happen] = world.pick(Object.entries(ways));
    world.note(`${lost.name} ${how}`);
    happen();
  }

  delayCommits(msMax: number): void {
    for (const { disk } of this.#managers) disk.syncMsMax = msMax / 2;
  }

  clockErrorMs(): number {
    return this.#lastLeader?.clockOffsetMs ?? 0;
  }

  setClock(errorMs: number): void {
    this.#pickLeading().clockOffsetMs = errorMs;
  }

  #bringBack(): void {
    this.#network.heal();
    for (const manager of this.#managers) manager.start();
  }

  /** Any that believes that it leads; else any. */
  #pickLeading(): SimulatedManager {
    const leading = this.#managers.filter((manager) => manager.leading);
    return this.#world.pick(leading.length === 0 ? this.#managers : leading);
  }

  #memberOf(manager: SimulatedManager): Member {
    return this.#members.get(manager) ?? assert.fail(`${manager.name} has never run`);
  }

  #raftIdOf(manager: SimulatedManager): bigint {
    return this.#memberOf(manager).life.receiver.raftId();
  }

  #newGroup(): Group {
    const world = this.#world;
    return {
      world,
      network: this.#network,
      checks: new Checks('all', printSizes),
      tickMs: TICK_MS,
      settings: { electionTicks: 3, preVote: true },
      snapshotEvery: { interval: world.pick([0, 5, 20]), keep: world.pick([0, 0, 20]) },
      snapshotMsMax: 100,
      guarded: true,
      removedEnd: true,
      managers: () => this.#managers,
      at: (address) => this.#managers.find((manager) => manager.address === address),
      passes: () => true,
      onElected: ignore,
      onVoted: ignore,
      onRemoved: ignore,
      onSnapshot: ignore,
      tenant: (manager, life) => this.#tenant(manager, life),
    };
  }

  #tenant(manager: SimulatedManager, life: Life): Tenant {
    const { store, clock } = life;
    const leader = new SimulatedLeader({
      name: manager.name,
      world: this.#world,
      store,
      clock: () => clock,
      clockErrorMs: () => manager.clockOffsetMs,
    });
    this.#members.set(manager, { life, leader });
    const end = (): void => {
      // What it has decided until now may commit later, when nobody leads.
      this.#ledUntilMs = this.nowMs();
      leader.end();
    };
    return {
      onCommitted: (index, bytes) => {
        if (index > this.store.appliedIndex) this.#committed.receive(bytes);
      },
      onLeadership: (leads) => {
        end();
        if (!leads) return;
        this.#checkStore(manager.name, store);
        this.#lastLeader = manager;
        leader.begin();
      },
      onCrash: () => {
        end();
        // Calls that wait for a commit lose their connection.
        store.abort();
      },
    };
  }

  /** However a manager came by its store, it begins to lead with what was committed. */
  #checkStore(name: string, store: Store): void {
    if (store.appliedIndex < this.store.appliedIndex) return;
    try {
      assert.deepEqual(
        store.view(contentOf),
        this.store.view(contentOf),
        `${name} has another store`,
      );
    } catch (error) {
      this.#world.fail(error);
    }
  }
}

const ignore = (): void => undefined;

/** Enough for every entry on every manager; whole stores are compared when one begins to lead. */
const printSizes = ({ services, tasks }: View): string => `${services.size} ${tasks.size}`;

function contentOf(view: View): ReadonlyMap<string, unknown> {
  const tasks = Array.from(view.tasks.all(), (row) => row.toTask());
  const objects = [...view.nodes.all(), ...view.networks.all(), ...view.services.all(), ...tasks];
  return new Map(objects.map((object) => [object.id, object]));
}
