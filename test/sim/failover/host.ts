/** A simulated host: a real `LeaseKeeper`, with a disk, a kernel's fence, a traffic process, and a clock that runs at its own rate. */
import assert from 'node:assert/strict';
import { silentLog } from '../../../src/main/log.ts';
import type { Fence } from '../../../src/main/workloads/volumes/leases/core/lease-table.ts';
import {
  LeaseKeeper,
  type LeaseKeeperOptions,
} from '../../../src/main/workloads/volumes/leases/lease-keeper.ts';
import { NodeLeases } from '../../../src/shared/wire/gen/volume_leases.ts';
import type { World } from '../world.ts';

/** Up to 3% fast or slow, from any origin. */
export function clockOf(world: World): { readonly rate: number; readonly nowMs: () => number } {
  const [rate, originMs] = [0.97 + world.upTo(0.06), world.upTo(1e6)];
  return { rate, nowMs: () => originMs + rate * world.nowMs };
}

type Peers = Pick<LeaseKeeperOptions, 'askLeader' | 'askStandby'>;

type Writer = {
  /** Until when the kernel lets the container send. */
  untilMs: number;
  /** The length of a renewal without the daemon, if the kernel permits one. */
  leaseMs?: number | undefined;
  /** A failover has started another. */
  isReplaced: boolean;
};

export class Host {
  readonly id: string;
  /** Undefined while Skein does not run. */
  keeper: LeaseKeeper | undefined;
  writer: Writer | undefined;
  /** The ends of faults, in the world's time. */
  readonly faults = {
    /** Only the daemon. */
    frozen: 0,
    /** As on a node of version 0.8, or without a traffic process. */
    'no offers': 0,
    'traffic frozen': 0,
    /** The leader still reaches the traffic process. */
    'no session': 0,
    'disk full': 0,
    /** The disk with the volumes, and the same disk with the state directory too. */
    'disk fails': 0,
    'only disk stalls': 0,
    'nft fails': 0,
    'no managers': 0,
    'no peers': 0,
    slow: 0,
  };
  /** Runs once, when the leader's next response has arrived and is still unread. */
  onResponse: (() => void) | undefined;
  readonly #world: World;
  readonly #peers: Peers;
  #clock: ReturnType<typeof clockOf>;
  #disk = NodeLeases.create();
  #fences: readonly Fence[] = [];

  constructor(id: string, world: World, peers: (host: Host) => Peers) {
    this.id = id;
    this.#world = world;
    this.#clock = clockOf(world);
    this.#peers = peers(this);
  }

  has(fault: keyof Host['faults']): boolean {
    return this.faults[fault] > this.#world.nowMs;
  }

  get hasDiskFailed(): boolean {
    return this.has('disk fails') || this.has('only disk stalls');
  }

  get serves(): boolean {
    return (this.writer?.untilMs ?? 0) > this.#world.nowMs;
  }

  check(): void {
    assert.ok(
      !(this.serves && this.writer?.isReplaced),
      `two writers: ${this.id} can acknowledge writes after it was replaced`,
    );
  }

  startWriter(): void {
    this.writer = { untilMs: 0, isReplaced: false };
    this.#setFence(this.#fences);
  }

  start(): void {
    if (this.keeper !== undefined) return;
    const world = this.#world;
    this.#clock = clockOf(world);
    /** Where the process can be frozen, or end for ever. */
    const resume = async (delayMs = 0): Promise<void> => {
      if (delayMs > 0) await world.pause(delayMs);
      while (this.has('frozen')) await world.pause(1000);
      if (this.keeper !== keeper) await new Promise(() => undefined);
    };
    const keeper: LeaseKeeper = new LeaseKeeper({
      stored: this.#disk,
      save: async (leases) => {
        await resume(world.upTo(500));
        while (this.has('only disk stalls')) await resume(1000);
        if (this.has('disk full')) throw new Error('no space left on device');
        this.#disk = leases;
        await resume(world.upTo(500));
      },
      fence: async (fences) => {
        if (this.has('nft fails')) throw new Error('nft has failed');
        this.#setFence(fences);
        return new Map();
      },
      askLeader: async (request) => {
        await resume();
        try {
          return await this.#peers.askLeader(request);
        } finally {
          this.onResponse?.();
          this.onResponse = undefined;
          await resume();
        }
      },
      askStandby: async (standby, request) => {
        try {
          return await this.#peers.askStandby(standby, request);
        } finally {
          await resume();
        }
      },
      hasDiskFailed: () => this.hasDiskFailed,
      turns: { nowMs: this.#clock.nowMs, after: (ms, run) => world.after(ms, run) },
      log: silentLog,
    });
    this.keeper = keeper;
    this.#fences = keeper.fences;
    keeper.wake();
  }

  /** The traffic process's offer, with the function that applies it. */
  offer(): (() => Promise<boolean>) | undefined {
    const [writer, clock] = [this.writer, this.#clock];
    const leaseMs = writer?.leaseMs;
    if (writer === undefined || leaseMs === undefined) return undefined;
    if (this.has('no offers') || this.has('traffic frozen') || this.hasDiskFailed) return undefined;
    const askedMs = clock.nowMs();
    return async () => {
      while (this.has('traffic frozen')) await this.#world.pause(1000);
      if (this.has('nft fails') || writer.leaseMs !== leaseMs) return false;
      writer.untilMs = this.#endOf(askedMs + leaseMs, clock);
      return true;
    };
  }

  #endOf(untilMs: number, clock = this.#clock): number {
    const leftMs = (untilMs - clock.nowMs()) / clock.rate;
    // The kernel counts from when nft has run.
    return leftMs > 0 ? this.#world.nowMs + leftMs + this.#world.upTo(1000) : 0;
  }

  #setFence(fences: readonly Fence[]): void {
    this.#fences = fences;
    const [{ untilMs, leaseMs } = { untilMs: Infinity, leaseMs: undefined }] = fences;
    if (this.writer === undefined || untilMs === undefined) return;
    this.writer.untilMs = this.#endOf(untilMs);
    this.writer.leaseMs = this.serves ? leaseMs : undefined;
  }
}
