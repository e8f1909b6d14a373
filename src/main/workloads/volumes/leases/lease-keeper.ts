/** Renews a node's leases, and keeps its disk and its fences in step with them. One step runs at a time. */
import { deepEqual } from '../../../../shared/kit/deep-equal.ts';
import { whyOf } from '../../../../shared/kit/why.ts';
import { durationMs } from '../../../../shared/model/time.ts';
import { type LeaseRequest, renewalMsOf } from '../../../../shared/model/data/volume-failover.ts';
import { failedPrecondition } from '../../../../shared/rpc/refusals.ts';
import {
  HeldLease,
  type NodeLease,
  type NodeLeases,
  type SyncLeasesRequest,
  type SyncLeasesResponse,
} from '../../../../shared/wire/gen/volume_leases.ts';
import type { LeaseStandby } from '../../../../shared/wire/gen/volume_records.ts';
import type { Cancel, Turns } from '../../../base/kit/turns.ts';
import type { Log } from '../../../log.ts';
import { type Fence, LeaseTable } from './core/lease-table.ts';

const RETRY_MS = 10_000;

export type FenceProblem = Pick<HeldLease, 'problem' | 'isOpen'>;

export type LeaseKeeperOptions = {
  readonly stored: NodeLeases;
  readonly save: (leases: NodeLeases) => Promise<void>;
  /** Replaces all fences. Resolves with the problems, by volume name. */
  readonly fence: (fences: readonly Fence[]) => Promise<ReadonlyMap<string, FenceProblem>>;
  /** These two reject after a few seconds without a response. */
  readonly askLeader: (request: SyncLeasesRequest) => Promise<SyncLeasesResponse>;
  readonly askStandby: (standby: LeaseStandby, request: LeaseRequest) => Promise<boolean>;
  /** Whether the node cannot use the disk with its volumes. */
  readonly hasDiskFailed: () => boolean;
  readonly turns: Pick<Turns, 'nowMs' | 'after'>;
  readonly log: Log;
};

export class LeaseKeeper {
  readonly #options: LeaseKeeperOptions;
  readonly #table: LeaseTable;
  /** Undefined after a failed write, which may have left either content. */
  #saved: NodeLeases | undefined;
  #held: readonly HeldLease[];
  #expired: readonly string[] = [];
  #steps: Promise<unknown> = Promise.resolve();
  #isQueued = false;
  #isStopped = false;
  #cancelTimer: Cancel | undefined;

  constructor(options: LeaseKeeperOptions) {
    this.#options = options;
    this.#saved = options.stored;
    this.#held = options.stored.held.map(({ recordId }) => HeldLease.create({ recordId }));
    this.#table = new LeaseTable(options.stored, options.turns.nowMs());
  }

  get fences(): readonly Fence[] {
    return this.#table.fences;
  }

  /** The names of the volumes that are fenced for lack of a renewal. */
  get expired(): readonly string[] {
    return this.#table.expired(this.#options.turns.nowMs());
  }

  /** Renews now, and from then on regularly while the node has leases. */
  wake(): void {
    if (this.#isQueued) return;
    this.#isQueued = true;
    this.#steps = this.#steps.then(() => this.#round());
  }

  /** The fences stay, and close when their leases end. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#steps;
    this.#cancelTimer?.();
  }

  /** Stops, and closes the fences now. */
  async giveUp(): Promise<void> {
    await this.stop();
    this.#table.close();
    await this.#enforce();
  }

  grant(caller: string, request: LeaseRequest): boolean {
    return this.#table.grant(caller, request, this.#options.turns.nowMs());
  }

  /** @throws RpcError unless the volume's writers can send packets again */
  async lift(name: string): Promise<void> {
    const step = this.#steps.then(
      async () => this.#table.lift(name) ?? (await this.#enforce())(name)?.problem,
    );
    this.#steps = step;
    const problem = await step;
    if (problem !== undefined)
      throw failedPrecondition(`cannot unfence volume ${name}: ${problem}`);
    this.#options.log.warn({ volume: name }, 'lifted the fence of a volume on request');
  }

  async #round(): Promise<void> {
    this.#isQueued = false;
    this.#cancelTimer?.();
    if (this.#isStopped) return;
    const before = [this.#saved, this.#held];
    const granted = await this.#askLeader();
    const { held, watched } = this.#table.stored;
    const others = held.filter(
      ({ recordId, superseded }) => !superseded && granted?.includes(recordId) !== true,
    );
    // The leader refuses a node whose disk has failed. Its standbys cannot know, and would delay the failover.
    if (!this.#options.hasDiskFailed())
      await Promise.all(others.map((entry) => this.#askStandbys(entry)));
    const problemOf = await this.#enforce();
    this.#logExpired();
    const delays = [...held, ...watched].map(({ lease }) => renewalMsOf(durationMs(lease.after)));
    const isSettled = granted !== undefined && problemOf() === undefined;
    // The leader waits for the report of a change.
    if (isSettled && !deepEqual(before, [this.#saved, this.#held])) this.wake();
    else if (!isSettled || delays.length > 0)
      this.#cancelTimer = this.#options.turns.after(Math.min(RETRY_MS, ...delays), () =>
        this.wake(),
      );
  }

  /** Returns the records whose leases the leader has renewed; undefined if it has not responded. */
  async #askLeader(): Promise<readonly string[] | undefined> {
    const { askLeader, turns, log } = this.#options;
    const askedMs = turns.nowMs();
    const watched = this.#table.quietTimes(this.#saved !== undefined, askedMs);
    try {
      const response = await askLeader({ held: this.#held, watched });
      this.#table.sync(response, askedMs, turns.nowMs());
      return response.grantedIds;
    } catch (error) {
      log.debug({ error }, 'cannot renew volume leases at the leader');
      return undefined;
    }
  }

  async #askStandbys({ recordId, name, lease: { epoch, standbys } }: NodeLease): Promise<void> {
    const { askStandby, turns, log } = this.#options;
    const askedMs = turns.nowMs();
    const ask = async (standby: LeaseStandby): Promise<string[]> => {
      try {
        return (await askStandby(standby, { recordId, epoch })) ? [standby.nodeId] : [];
      } catch (error) {
        log.debug({ error, volume: name, ...standby }, 'cannot renew a volume lease at a standby');
        return [];
      }
    };
    this.#table.renew(recordId, (await Promise.all(standbys.map(ask))).flat(), askedMs);
  }

  /** Returns a function that gives the problem of a volume or, without a name, any problem. */
  async #enforce(): Promise<(name?: string) => FenceProblem | undefined> {
    const { stored, fences } = this.#table;
    // The file comes first, so that the next process knows of every fence. A full disk must not stop renewals.
    let failure = await this.#save(stored);
    let problems: ReadonlyMap<string, FenceProblem> = new Map();
    try {
      problems = await this.#options.fence(fences);
    } catch (error) {
      this.#options.log.warn({ error }, 'cannot update the fences of volumes; retrying');
      failure = { problem: whyOf(error), isOpen: false };
    }
    const problemOf = (name?: string): FenceProblem | undefined =>
      (name === undefined ? [...problems.values()][0] : problems.get(name)) ?? failure;
    this.#held = stored.held.map(({ recordId, name, lease, lifted }) => {
      const { problem = '', isOpen = false } = problemOf(name) ?? {};
      const isSet = fences.some((each) => each.name === name && each.untilMs !== undefined);
      return {
        recordId,
        enforcedId: isSet && problem === '' ? lease.id : '',
        problem,
        isOpen: isOpen || lifted,
      };
    });
    return problemOf;
  }

  async #save(stored: NodeLeases): Promise<FenceProblem | undefined> {
    if (deepEqual(stored, this.#saved)) return undefined;
    this.#saved = undefined;
    try {
      await this.#options.save(stored);
      this.#saved = stored;
      return undefined;
    } catch (error) {
      this.#options.log.warn({ error }, 'cannot save the leases of volumes; retrying');
      return { problem: `cannot save the lease: ${whyOf(error)}`, isOpen: false };
    }
  }

  #logExpired(): void {
    const { hasDiskFailed, log } = this.#options;
    const volumes = this.expired;
    if (deepEqual(volumes, this.#expired)) return;
    this.#expired = volumes;
    if (volumes.length === 0) return;
    log.warn(
      { volumes },
      hasDiskFailed()
        ? 'fenced the tasks of volumes, because their disk has failed'
        : 'fenced the tasks of volumes, because neither the leader nor all standbys renew their leases; see "skein volume unfence --help"',
    );
  }
}
