/**
 * Locks what a manager keeps on its disk as its cluster wants it: with the cluster's unlock key, or not at all.
 *
 * The key file tells by which version of the cluster it was locked: a manager that starts reads its log from
 * the beginning, and what it finds there first may be older than its lock.
 */
import type { Cluster } from '../../../shared/wire/gen/objects.ts';
import type { KeyFiles } from '../../cluster/ca/key-files.ts';
import { WakeFlag } from '../../base/kit/wake-flag.ts';
import type { Log } from '../../log.ts';
import { Role } from '../../cluster/rpc/authorise.ts';
import { IGNORE_TASKS } from '../../cluster/store/interest.ts';
import type { Store } from '../../cluster/store/transaction.ts';
import { ROTATION_REQUEST } from './data-key.ts';

const VERSION = 'kek-version';

export type LockOptions = {
  readonly store: Pick<Store, 'view' | 'watch'>;
  readonly keys: Pick<KeyFiles, 'load' | 'relock' | 'isLockedWith'>;
  /** Replaces the key of the log: what was on the disk in clear opens nothing any more. */
  readonly rotateDataKey: () => Promise<void>;
  /** Deletes the backups of upgrades, which open without a new unlock key. */
  readonly removeBackups: () => Promise<void>;
  readonly log: Log;
};

/** The key that managers lock themselves with; undefined while they do not. */
export const unlockKeyOf = ({ unlockKeys }: Cluster): Uint8Array | undefined =>
  unlockKeys.find(({ subsystem }) => subsystem === Role.MANAGER)?.key;

export class Lock {
  readonly #options: LockOptions;
  readonly #flag = new WakeFlag();
  readonly #stopping = new AbortController();
  #running: Promise<void> = Promise.resolve();
  #unwatch = (): void => undefined;

  constructor(options: LockOptions) {
    this.#options = options;
  }

  start(): void {
    this.#unwatch = this.#options.store.watch(({ changes }) => {
      if (changes.some(({ kind }) => kind === 'cluster')) this.#flag.set();
    }, IGNORE_TASKS);
    this.#flag.set();
    this.#running = this.#run();
  }

  async stop(): Promise<void> {
    this.#unwatch();
    this.#stopping.abort();
    await this.#running;
  }

  /** Never rejects. */
  async #run(): Promise<void> {
    const { signal } = this.#stopping;
    while (!signal.aborted) {
      try {
        await this.#flag.next(signal);
        await this.#follow();
      } catch (error) {
        if (signal.aborted) return;
        this.#options.log.error({ error }, 'cannot apply the autolock setting to this manager');
      }
    }
  }

  async #follow(): Promise<void> {
    const { store, keys, rotateDataKey, removeBackups, log } = this.#options;
    const cluster = store.view((view) => [...view.clusters.all()].at(0));
    if (cluster === undefined) return;
    const wanted = unlockKeyOf(cluster);
    const version = cluster.meta.version.index;
    const known = Number((await keys.load())?.headers[VERSION] ?? 0);
    if (version <= known || keys.isLockedWith(wanted)) return;
    if (wanted !== undefined) await removeBackups();
    // In one write: after a crash, a locked manager must not keep the key that was stored unencrypted.
    await keys.relock(wanted, { [VERSION]: String(version), ...(wanted && ROTATION_REQUEST) });
    log.info(
      {},
      wanted === undefined
        ? 'autolock is disabled on this manager'
        : 'autolock is enabled on this manager',
    );
    if (wanted !== undefined) await rotateDataKey();
  }
}
