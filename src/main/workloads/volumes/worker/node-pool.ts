/** The node's volume pool: its state for the leader, and the `NodePools` service. The pool's code loads on first use. */
import { existsSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { hasPool } from '../../../../shared/host/pool/has-pool.ts';
import { whyOf } from '../../../../shared/kit/why.ts';
import { poolPathOf, unfinishedFileOf } from '../../../../shared/model/data/pool.ts';
import { failedPrecondition } from '../../../../shared/rpc/refusals.ts';
import { VolumePool } from '../../../../shared/wire/gen/volume_jobs.ts';
import type { ChangePoolRequest, ChangePoolResponse } from '../../../../shared/wire/gen/volumes.ts';
import { engineStorage } from '../../../base/kit/engine-info.ts';
import type { Log } from '../../../log.ts';
import { implement, type Implementation } from '../../../cluster/rpc/service.ts';
import { problemOf } from './abilities.ts';
import type { HostPool } from './host-pool.ts';

const CHECK_EVERY_MS = 10_000;
/** How long after the start of the first check a report waits for it. */
const FIRST_WAIT_MS = 5000;
/** A check also waits for a mount, and for a change that a user has asked for. */
const HUNG_MS = 60_000;

export type NodePoolOptions = {
  readonly engineSocket: string;
  readonly onChange: () => void;
  readonly log: Log;
};

export class NodePool {
  readonly service: Implementation = implement('NodePools', {
    ChangePool: (request, _caller, { signal }) =>
      this.#change(request, signal).catch((error: unknown) => {
        throw failedPrecondition(whyOf(error));
      }),
  });
  readonly #options: NodePoolOptions;
  #pool: HostPool | undefined;
  #status: VolumePool | undefined;
  #checking: Promise<void> | undefined;
  #checkStartMs = -Infinity;
  #isFirstStatus = true;

  constructor(options: NodePoolOptions) {
    this.#options = options;
  }

  /** Tasks may write before the node has a leader, so the pool must be able to grow by then. Never rejects. */
  async start(): Promise<void> {
    const { engineSocket, log } = this.#options;
    try {
      const { root = '' } = await engineStorage(engineSocket, AbortSignal.timeout(HUNG_MS));
      if (await hasPool(root)) await this.status(root);
    } catch (error) {
      log.debug({ error: whyOf(error) }, 'cannot look for a volume pool yet');
    }
  }

  /** The result of the last check. It starts the next one when that is due, and does not wait for a pool that hangs. */
  async status(root: string): Promise<VolumePool | undefined> {
    if (this.#isFirstStatus) void this.#removeUnfinished(root);
    this.#isFirstStatus = false;
    if (!(await hasPool(root))) return (this.#status = undefined);
    const ageMs = (): number => performance.now() - this.#checkStartMs;
    if (this.#checking === undefined && ageMs() >= CHECK_EVERY_MS) {
      this.#checkStartMs = performance.now();
      this.#checking = this.#check(root).finally(() => (this.#checking = undefined));
    }
    if (this.#status === undefined && ageMs() < FIRST_WAIT_MS)
      await Promise.race([this.#checking, sleep(FIRST_WAIT_MS, undefined, { ref: false })]);
    const isLate = this.#status === undefined || ageMs() > HUNG_MS;
    if (this.#checking === undefined || !isLate) return this.#status;
    const known = this.#status ?? VolumePool.create({ path: poolPathOf(root) });
    return { ...known, fault: 'the volume pool does not respond' };
  }

  /** Never rejects. */
  async #removeUnfinished(root: string): Promise<void> {
    const { log } = this.#options;
    const file = unfinishedFileOf(root);
    if (!existsSync(file)) return;
    try {
      await (await import('../../../../shared/host/pool/setup.ts')).removeUnfinished(root);
      log.info({ file }, 'removed the file of an unfinished volume pool');
    } catch (error) {
      log.warn(
        { file, error: whyOf(error) },
        'cannot remove the file of an unfinished volume pool',
      );
    }
  }

  async #load(root: string): Promise<HostPool> {
    const loaded = await import('./host-pool.ts');
    if (this.#pool?.root !== root) this.#pool = new loaded.HostPool(root, this.#options);
    return this.#pool;
  }

  async #check(root: string): Promise<void> {
    this.#status = await (await this.#load(root)).check();
    this.#options.onChange();
  }

  async #change(request: ChangePoolRequest, signal: AbortSignal): Promise<ChangePoolResponse> {
    const storage = await engineStorage(this.#options.engineSocket, signal);
    const { root = '' } = storage;
    const problem = await problemOf(storage, false);
    if (problem !== '') throw new Error(problem);
    const keptSource = await (await this.#load(root)).change(request);
    await this.#check(root);
    return { pool: this.#status, keptSource };
  }
}
