/** Keeps track of the ports of this node that the host's firewall blocks (FWL2), and of DOCKER-USER (FWL3). */
import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { KernelTables } from '../../../../shared/host/netlink.ts';
import { whyOf } from '../../../../shared/kit/why.ts';
import type { BlockedPort, DockerUserRules } from '../../../../shared/wire/gen/routes.ts';
import type { Turns } from '../../../base/kit/turns.ts';
import { WakeFlag } from '../../../base/kit/wake-flag.ts';
import type { FeedScope } from '../../../cluster/link/feed.ts';
import { readAddresses, readLegacyIptables, readNftables, readUplinks } from './read.ts';
import { blockedBy, type Filter, type Port } from './rules.ts';
import { dockerUserRules, type Listeners } from './docker-user.ts';
import { isLoopback } from '../../../../shared/model/nodes/engines.ts';

const PERIOD_MS = 10_000;
/** A firewall blocks every port for a moment while it loads its rules. */
const CONFIRM_MS = 2000;
/** The least time between two checks, while many ports open. */
const PAUSE_MS = 1000;

export class FirewallWatch {
  blocked: readonly BlockedPort[] = [];
  dockerUser: readonly DockerUserRules[] = [];
  #ports: readonly Port[] = [];
  /** Undefined while the rules have not been read. */
  #filters: readonly Filter[] | undefined;
  #nftables: { readonly generation?: number | undefined; readonly filters: readonly Filter[] } = {
    filters: [],
  };
  #due: WakeFlag | undefined;
  readonly #logged = new Set<string>();
  readonly #turns: Pick<Turns, 'every'>;
  readonly #listeners: Listeners;

  constructor(turns: Pick<Turns, 'every'>, listeners: Listeners) {
    this.#listeners = listeners;
    this.#turns = turns;
  }

  /** New ports are judged at once by the known rules, so that their first report is complete. */
  setPorts(ports: readonly Port[]): void {
    if (isDeepStrictEqual(ports, this.#ports)) return;
    this.#ports = ports;
    this.#judge();
    this.#due?.set();
  }

  /** Rejects when the scope ends. */
  async watch(scope: FeedScope, onChange: () => void): Promise<void> {
    const { signal } = scope;
    const due = (this.#due = new WakeFlag());
    const kernel = new KernelTables();
    const cancel = this.#turns.every(PERIOD_MS, () => due.set());
    try {
      for (; ; await Promise.all([due.next(signal), sleep(PAUSE_MS, undefined, { signal })])) {
        let filters = await this.#read(kernel, scope);
        if (isDeepStrictEqual(filters, this.#filters)) continue;
        if (this.#blocksMore(filters)) {
          await sleep(CONFIRM_MS, undefined, { signal });
          filters = await this.#read(kernel, scope);
        }
        signal.throwIfAborted();
        this.#filters = filters;
        this.dockerUser = dockerUserRules(filters ?? [], this.#listeners, readAddresses());
        this.#judge();
        onChange();
      }
    } finally {
      cancel();
      kernel.close();
    }
  }

  #judge(): void {
    this.blocked = blockedBy(this.#filters ?? [], this.#ports);
  }

  #blocksMore(filters: readonly Filter[] = []): boolean {
    return blockedBy(filters, this.#ports).length > this.blocked.length;
  }

  /** Rules that cannot be read block nothing. */
  async #read(kernel: KernelTables, { log }: FeedScope): Promise<readonly Filter[] | undefined> {
    const isPrivate = this.#ports.length === 0 && this.#listeners.publish.every(isLoopback);
    if (isPrivate || process.getuid?.() !== 0) return undefined;
    const orNone = (error: unknown): readonly Filter[] => {
      const reason = whyOf(error);
      if (!this.#logged.has(reason))
        log.info({ reason }, "cannot read the host's firewall rules to find blocked ports");
      this.#logged.add(reason);
      return [];
    };
    const readChanged = async (): Promise<readonly Filter[]> => {
      const generation = kernel.generation();
      if (generation === undefined || generation !== this.#nftables.generation)
        this.#nftables = { generation, filters: await readNftables() };
      return this.#nftables.filters;
    };
    const filters = [
      ...(await readChanged().catch(orNone)),
      ...(await readLegacyIptables().catch(orNone)),
    ];
    const uplinks = filters.length === 0 ? [] : readUplinks();
    return filters.map((filter) => ({ ...filter, uplinks }));
  }
}
