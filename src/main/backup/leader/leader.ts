/** The leader's backups during one term: the scheduler, and the calls of the `Backups` service. */
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import type {
  BackupSelector,
  CheckBackupsRequest,
  CreateBackupRequest,
  CreateBackupTargetRequest,
  FinishRestoreRequest,
  RemoveBackupTargetRequest,
  RestoreBackupsRequest,
} from '../../../shared/wire/gen/backups.ts';
import type { TermStore } from '../../store/term-store.ts';
import type { BackupsContext } from '../context.ts';
import { resumeBackups } from '../hold.ts';
import { finishRestore } from './after-restore.ts';
import { backupKeys, checkBackups, listBackups } from './catalog.ts';
import { ClusterState } from './cluster-state.ts';
import { createBackups } from './create.ts';
import { beginRestores } from './restore.ts';
import { Scheduler } from './scheduler.ts';
import { createTarget, listTargets, removeTarget } from './targets.ts';
import { KeyedQueue, type Term } from './term.ts';

export class BackupLeader {
  readonly scheduler: Scheduler;
  readonly #term: Term;
  readonly #cluster: ClusterState;
  readonly #stopped = new AbortController();
  readonly #signal: AbortSignal;

  constructor(context: BackupsContext, store: TermStore) {
    this.#term = { ...context, store, queue: new KeyedQueue() };
    this.#signal = AbortSignal.any([store.signal, this.#stopped.signal]);
    this.#cluster = new ClusterState(this.#term);
    this.scheduler = new Scheduler(this.#term, this.#cluster, this.#signal);
  }

  /** Cancels what is running. The next leader repeats scheduled work, because it is still due. */
  async stop(): Promise<void> {
    this.#stopped.abort(new RpcError(Code.UNAVAILABLE, 'this manager is no longer the leader'));
    await this.#term.queue.drain();
  }

  createTarget(request: CreateBackupTargetRequest, signal: AbortSignal) {
    return createTarget(this.#term, request, this.#until(signal));
  }

  listTargets() {
    return { targets: this.#term.store.view(listTargets) };
  }

  async removeTarget(request: RemoveBackupTargetRequest) {
    await this.#term.store.update((tx) => removeTarget(tx, request));
    return {};
  }

  create(request: CreateBackupRequest, signal: AbortSignal) {
    return createBackups(this.#term, this.#cluster, request, this.#until(signal));
  }

  list(selector: BackupSelector, signal: AbortSignal) {
    return listBackups(this.#term, selector, this.#until(signal));
  }

  check(request: CheckBackupsRequest, signal: AbortSignal) {
    return checkBackups(this.#term, request, this.#until(signal));
  }

  keys(selector: BackupSelector, signal: AbortSignal) {
    return backupKeys(this.#term, selector, this.#until(signal));
  }

  restore(request: RestoreBackupsRequest, signal: AbortSignal) {
    return beginRestores(this.#term, request, this.#until(signal));
  }

  async finishRestore(request: FinishRestoreRequest, signal: AbortSignal) {
    await finishRestore(this.#term, request, this.#until(signal));
    return {};
  }

  async resume() {
    return { targets: await this.#term.store.update(resumeBackups) };
  }

  #until(signal: AbortSignal): AbortSignal {
    return AbortSignal.any([signal, this.#signal]);
  }
}
