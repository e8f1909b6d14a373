/** The single-writer rule of automatic failover, under partitions, crashes, pauses, failed disks, elections and changes of the settings. */
import assert from 'node:assert/strict';
import type { AcceptOffer } from '../../../src/shared/host/peers/lease-renewal.ts';
import { LEASE_CALL_MS } from '../../../src/shared/model/data/volume-failover.ts';
import type { Listen } from '../trace.ts';
import { errorOf, World } from '../world.ts';
import { Host } from './host.ts';
import { Leader, type Settings, type Volume } from './leader.ts';

const IDS = ['a', 'b', 'c'];
const STEPS = 40;
const TICK_MS = 1000;
const AFTER_MS = 30_000;
/** How long a node must be silent to count as down. */
const DOWN_MS = 10_000;
const FAULTS = [
  'frozen',
  'no offers',
  'traffic frozen',
  'no session',
  'disk full',
  'disk fails',
  'only disk stalls',
  'nft fails',
  'no managers',
  'no peers',
  'slow',
] as const;
/** In these runs standbys fail their checks, which makes failovers rarer. */
const UNABLE_EVERY = 5n;
/** In these runs some leaders have version 0.8. */
const OLD_EVERY = 4n;

class Simulation {
  readonly counts: Record<string, number> = {};
  readonly #world: World;
  readonly #hasUnableStandbys: boolean;
  #hasOldLeaders: boolean;
  readonly #hosts: readonly Host[];
  readonly #settings: Settings = {
    isOn: true,
    afterMs: AFTER_MS,
    standbyIds: IDS,
    canFailOver: true,
    unableIds: [],
  };
  /** Hosts that still call a deposed leader. */
  readonly #stranded = new Map<Host, Leader>();
  #leader: Leader;
  /** It commits at the next tick, or perhaps under the next leader. */
  #proposed: Volume | undefined;
  #homeSeenMs = 0;
  #electedMs = 0;

  constructor(world: World, seed: bigint) {
    this.#world = world;
    this.#hasUnableStandbys = seed % UNABLE_EVERY === 0n;
    this.#hasOldLeaders = seed % OLD_EVERY === 0n;
    this.#leader = new Leader(world, {
      homeId: 'a',
      epoch: 1,
      isHomeLost: false,
      lease: undefined,
      formerIds: [],
    });
    this.#hosts = IDS.map(
      (id) =>
        new Host(id, world, (host) => ({
          askLeader: (request) => {
            const { board } = this.#stranded.get(host) ?? this.#leader;
            return this.#call(
              host,
              () => !host.has('no managers') && !host.has('no session'),
              () => board.sync(id, request),
            );
          },
          askStandby: ({ nodeId }, request) => {
            const peer = this.#host(nodeId);
            const isOpen = (): boolean =>
              !host.has('no peers') && !peer.has('no peers') && !peer.has('frozen');
            return this.#call(host, isOpen, async () => peer.keeper?.grant(id, request) === true);
          },
        })),
    );
  }

  get #home(): Host {
    return this.#host(this.#leader.volume.homeId);
  }

  async play(): Promise<void> {
    const world = this.#world;
    for (const host of this.#hosts) host.start();
    this.#tick();
    for (let step = 0; step < STEPS; step += 1) {
      await world.pass(world.upTo(world.pick([2000, 20_000, 50_000])));
      this.#disturb();
    }
    await this.#checkProgress();
  }

  #host(id: string): Host {
    return this.#hosts.find((host) => host.id === id) ?? assert.fail(`no host ${id}`);
  }

  #count(what: string, detail = ''): void {
    this.#world.note(`${what} ${detail}`);
    this.counts[what] = (this.counts[what] ?? 0) + 1;
  }

  /** A request or its response may be lost, or arrive after the caller has given up. */
  #call<T>(host: Host, isOpen: () => boolean, handle: () => Promise<T>): Promise<T> {
    const world = this.#world;
    const { promise, resolve, reject } = Promise.withResolvers<T>();
    const cancel = world.after(LEASE_CALL_MS, () => reject(new Error('timed out')));
    const send = (arrive: () => void): void => {
      if (isOpen()) world.after(world.upTo(host.has('slow') ? 6000 : 100), arrive);
    };
    send(() => void handle().then((response) => send(() => resolve(response)), reject));
    return promise.finally(cancel);
  }

  /** A leader's requests to a traffic process. A deposed leader reaches only the hosts on its side. */
  async #askForOffer(leader: Leader, host: Host): Promise<AcceptOffer | undefined> {
    const isOpen = (): boolean =>
      !host.has('no managers') && (this.#stranded.get(host) ?? this.#leader) === leader;
    const ask = <T>(handle: () => Promise<T>): Promise<T | undefined> =>
      this.#call(host, isOpen, handle).catch(() => undefined);
    const apply = await ask(async () => host.offer());
    return apply && (async () => (await ask(apply)) === true);
  }

  #hasSession(host: Host): boolean {
    return (
      host.keeper !== undefined &&
      !host.has('frozen') &&
      !host.has('no managers') &&
      !host.has('no session') &&
      !this.#stranded.has(host)
    );
  }

  #commit(): void {
    const [before, next = before] = [this.#leader.volume, this.#proposed];
    const { writer } = this.#home;
    if (next.epoch !== before.epoch) {
      this.#count(
        writer === undefined ? 'failover from a dead writer' : 'failover from a live writer',
        `to ${next.homeId}`,
      );
      if (writer !== undefined) writer.isReplaced = true;
    } else if (before.lease?.takeoverId && !next.lease?.takeoverId)
      this.#count('takeover withdrawn');
    this.#leader.volume = next;
    this.#proposed = undefined;
    for (const host of this.#hosts) host.check();
    if (
      before.lease?.id !== next.lease?.id ||
      before.lease?.takeoverId !== next.lease?.takeoverId
    ) {
      this.#world.note(`lease ${JSON.stringify(next.lease)}`);
      for (const host of this.#hosts) host.keeper?.wake();
    }
  }

  #tick(): void {
    const world = this.#world;
    world.after(TICK_MS, () => this.#tick());
    for (const host of this.#hosts) host.check();
    for (const leader of new Set([this.#leader, ...this.#stranded.values()])) {
      const isReady = !leader.volume.isHomeLost && this.#homeSeenMs > this.#electedMs;
      leader.renew(isReady, (id) => this.#askForOffer(leader, this.#host(id)));
    }
    if (!this.#leader.hasMajority) return;
    this.#commit();
    const { volume } = this.#leader;
    const isReady = (host: Host): boolean => this.#hasSession(host) && !host.hasDiskFailed;
    if (isReady(this.#home)) {
      this.#homeSeenMs = world.nowMs;
      if (this.#home.writer === undefined) this.#home.startWriter();
    }
    for (const id of volume.formerIds) {
      if (isReady(this.#host(id)) && world.chance(20)) this.#host(id).writer = undefined;
    }
    const formerIds = volume.formerIds.filter((id) => this.#host(id).writer !== undefined);
    const isReported = this.#hasSession(this.#home) && this.#home.hasDiskFailed;
    const isHomeLost = isReported || world.nowMs - this.#homeSeenMs > DOWN_MS;
    this.#proposed = this.#leader.reconcile({ ...volume, formerIds, isHomeLost }, this.#settings);
  }

  #elect(): void {
    this.#leader.hasMajority = false;
    this.#leader = new Leader(this.#world, this.#leader.volume);
    this.#leader.isOld = this.#hasOldLeaders && this.#world.chance(50);
    this.#electedMs = this.#world.nowMs;
    if (this.#world.chance(50)) this.#proposed = undefined;
    this.#commit();
  }

  #disturb(): void {
    const world = this.#world;
    const host = world.chance(40) ? this.#home : world.pick(this.#hosts);
    const forMs = world.upTo(world.pick([3000, 40_000, 120_000]));
    const later = (run: () => void): void => void world.after(forMs, run);
    const suffer = (...faults: (typeof FAULTS)[number][]): void => {
      for (const fault of faults) host.faults[fault] = world.nowMs + forMs;
    };
    const kill = (): void => {
      host.keeper = undefined;
      later(() => host.start());
    };
    const suspend = (key: 'isOn' | 'canFailOver'): void => {
      this.#settings[key] = false;
      world.after(forMs / 4, () => (this.#settings[key] = true));
    };
    const [name, run] = world.pick(
      Object.entries({
        ...Object.fromEntries(FAULTS.map((fault) => [fault, () => suffer(fault)])),
        isolated: () => suffer('no managers', 'no peers'),
        'frozen in a renewal': () => {
          const untilMs = world.nowMs + forMs;
          host.onResponse = () => (host.faults.frozen = untilMs);
        },
        killed: kill,
        'killed, and later cut off': () => {
          kill();
          world.after(world.upTo(forMs), () => suffer('no managers'));
        },
        'writer ends': (): void => {
          host.writer = undefined;
        },
        'standbys restart': () => {
          for (const other of this.#hosts.filter((each) => each !== this.#home))
            Object.assign(other, { keeper: undefined }).start();
        },
        'power failure': () => {
          host.writer = undefined;
          kill();
        },
        election: () => this.#elect(),
        'cut off with the leader': () => {
          this.#stranded.set(host, this.#leader);
          this.#elect();
          later(() => this.#stranded.delete(host));
        },
        'quorum lost': () => {
          this.#leader.hasMajority = false;
          later(() => this.#elect());
        },
        'other delay': () => (this.#settings.afterMs = world.pick([1, 1, 3]) * AFTER_MS),
        'other standbys': () => (this.#settings.standbyIds = IDS.filter(() => world.chance(75))),
        'turned off': () => suspend('isOn'),
        blocked: () => suspend('canFailOver'),
        ...(this.#hasUnableStandbys && {
          'standbys fail their checks': () => {
            this.#settings.unableIds = IDS.filter(() => world.chance(60));
            later(() => (this.#settings.unableIds = []));
          },
        }),
      }),
    );
    this.#count(name, `${host.id} ${Math.round(forMs)} ms`);
    run();
  }

  /** While only its daemon is stopped or frozen, the writer serves without a gap and is not replaced, also by a new leader. */
  async #checkWithoutDaemon(home: Host): Promise<void> {
    const world = this.#world;
    const fault = world.pick(['stopped', 'frozen', 'no session'] as const);
    if (fault === 'stopped') home.keeper = undefined;
    else home.faults[fault] = Infinity;
    for (let ms = 0; ms < 4 * AFTER_MS; ms += TICK_MS) {
      if (world.chance(2)) this.#elect();
      await world.pass(TICK_MS);
      assert.ok(this.#home === home, `the volume has left a running writer: ${fault}`);
      assert.ok(home.serves, `the fence has cut a running writer off: ${fault}`);
    }
    assert.equal(this.#leader.volume.lease?.writerRuns, true, 'nothing says that the writer runs');
    if (fault === 'stopped') home.start();
    else home.faults[fault] = 0;
    await world.pass(20_000);
  }

  /** Once the faults have ended, neither a lost daemon nor a lost quorum stops the writer, and a home that is dead, cut off or has lost its disk is replaced in time. */
  async #checkProgress(): Promise<void> {
    const world = this.#world;
    Object.assign(this.#settings, { afterMs: AFTER_MS, standbyIds: IDS });
    this.#hasOldLeaders = false;
    await world.pass(240_000);
    this.#elect();
    for (const id of this.#leader.volume.formerIds) this.#host(id).writer = undefined;
    await world.pass(40_000);
    const home = this.#home;
    assert.equal(this.#leader.volume.lease?.armed, true, 'the volume is not protected at rest');
    await this.#checkWithoutDaemon(home);
    this.#leader.hasMajority = false;
    for (let ms = 0; ms < 3 * AFTER_MS; ms += 3000) {
      await world.pass(3000);
      assert.ok(home.serves, 'the loss of the quorum has stopped the writer');
    }
    const end = world.pick([
      'dead',
      'cut off',
      'no offers',
      'disk fails',
      'only disk stalls',
    ] as const);
    if (end === 'dead' || end === 'no offers') home.keeper = undefined;
    if (end === 'dead' || end === 'cut off')
      home.faults['no managers'] = home.faults['no peers'] = Infinity;
    else home.faults[end] = Infinity;
    this.#elect();
    await world.pass(AFTER_MS + 15_000);
    assert.ok(
      this.#home !== home && this.#home.serves,
      `the home was not replaced in time: ${end}`,
    );
  }
}

export async function playSeed(seed: bigint, listen?: Listen) {
  const world = new World(seed, listen);
  const simulation = new Simulation(world, seed);
  const failure = await simulation.play().then(() => null, errorOf);
  return { digest: world.digest(), counts: simulation.counts, failure };
}
