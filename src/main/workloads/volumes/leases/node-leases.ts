/** Connects a node's `LeaseKeeper` to its disk, its session and its threads. The keeper is loaded with the first lease. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ifExists, writeFileAtomic } from '../../../../shared/host/files.ts';
import { deepEqual } from '../../../../shared/kit/deep-equal.ts';
import { LEASE_CALL_MS, type LeaseRequest } from '../../../../shared/model/data/volume-failover.ts';
import type { ServiceClient } from '../../../../shared/rpc/service.ts';
import { NodeLeases } from '../../../../shared/wire/gen/volume_leases.ts';
import { REAL_TURNS } from '../../../base/kit/turns.ts';
import type { Channel } from '../../../cluster/rpc/client.ts';
import type { VolumeThread } from '../worker/volume-thread.ts';
import type { Fence } from './core/lease-table.ts';
import type { LeaseKeeper, LeaseKeeperOptions } from './lease-keeper.ts';

type Threads = Pick<LeaseKeeperOptions, 'fence' | 'hasDiskFailed'> & {
  readonly volumes: Pick<VolumeThread, 'serveLeases' | 'askStandby'>;
};

export class WorkerLeases {
  readonly #path: string;
  readonly #log: LeaseKeeperOptions['log'];
  readonly #threads = Promise.withResolvers<Threads>();
  readonly #stopping = new AbortController();
  #keeper: Promise<LeaseKeeper> | undefined;
  #loaded: LeaseKeeper | undefined;
  #hasDiskFailed: Threads['hasDiskFailed'] = () => false;
  #leader: ServiceClient<'VolumeLeases'> | undefined;
  #hadLeases = false;
  #versions: readonly string[] = [];

  constructor(directory: string, log: LeaseKeeperOptions['log']) {
    this.#path = join(directory, 'volume-leases.bin');
    this.#log = log;
  }

  /** Whether the node has, or has had, a lease to renew or to watch. */
  get areInUse(): boolean {
    return this.#keeper !== undefined;
  }

  get expired(): readonly string[] {
    return this.#loaded?.expired ?? [];
  }

  /** Returns the fences that the last process had. No task may start before they are in place. */
  async open(): Promise<readonly Fence[]> {
    const bytes = await ifExists(readFile(this.#path));
    if (bytes === undefined) return [];
    this.#hadLeases = bytes.length > 0;
    try {
      return (await this.#load(NodeLeases.decode(bytes))).fences;
    } catch (cause) {
      throw new Error(
        `cannot read ${this.#path}: the file is damaged. Stop this node's containers that write to volumes with automatic failover, and delete it`,
        { cause },
      );
    }
  }

  async start(threads: Threads): Promise<void> {
    this.#hasDiskFailed = threads.hasDiskFailed;
    this.#threads.resolve(threads);
    if (this.#hadLeases) await this.#wake();
    // The last process may have ended before it had removed its last fence.
    else (await this.#keeper)?.wake();
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    await (await this.#keeper)?.stop();
  }

  /** Closes the fences, so that no write is acknowledged after the last copy. */
  async giveUp(): Promise<void> {
    this.#stopping.abort();
    await (await this.#keeper)?.giveUp();
  }

  /** Call at the start of each session. */
  async follow(channel: Channel, signal: AbortSignal): Promise<void> {
    const leader = (this.#leader = channel.service('VolumeLeases'));
    signal.addEventListener('abort', () => {
      if (this.#leader === leader) this.#leader = undefined;
    });
    (await this.#keeper)?.wake();
  }

  /** Call with the `leaseVersions` of each list of volume jobs. */
  async onVersions(versions: readonly string[]): Promise<void> {
    if (deepEqual(versions, this.#versions)) return;
    this.#versions = versions;
    await this.#wake();
  }

  async grant(caller: string, request: LeaseRequest): Promise<boolean> {
    return (await this.#keeper)?.grant(caller, request) ?? false;
  }

  async lift(name: string): Promise<void> {
    await (await this.#load()).lift(name);
  }

  async #wake(): Promise<void> {
    (await this.#threads.promise).volumes.serveLeases();
    (await this.#load()).wake();
  }

  #load(stored = NodeLeases.create()): Promise<LeaseKeeper> {
    const threads = this.#threads.promise;
    const call = { signal: this.#stopping.signal, timeoutMs: LEASE_CALL_MS };
    return (this.#keeper ??= import('./lease-keeper.ts').then(
      (loaded) =>
        (this.#loaded = new loaded.LeaseKeeper({
          stored,
          save: (leases) => writeFileAtomic(this.#path, NodeLeases.encode(leases)),
          fence: async (fences) => (await threads).fence(fences),
          askLeader: (request) =>
            this.#leader?.SyncLeases(request, call) ??
            Promise.reject(new Error('the node has no session')),
          askStandby: async (standby, request) =>
            (await threads).volumes.askStandby({ ...standby, ...request }, call),
          hasDiskFailed: () => this.#hasDiskFailed(),
          turns: REAL_TURNS,
          log: this.#log,
        })),
    ));
  }
}
