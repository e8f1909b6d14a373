/** The leader's `Backups` service and job. Their code is loaded when the cluster uses backups. */
import { Code, RpcError } from '../../../../shared/rpc/errors.ts';
import { implement } from '../../../cluster/rpc/service.ts';
import type { Job, JobTerm } from '../../../cluster/store/controller.ts';
import type { TermStore } from '../../../cluster/store/term-store.ts';
import { backupStates } from '../backup-state.ts';
import type { BackupsContext } from './context.ts';
import { backupsController } from './controller.ts';
import { heldServiceIds } from './held-services.ts';
import type { BackupLeader } from './service.ts';
import type { KeyedQueue } from './term.ts';

export class Backups {
  readonly #context: BackupsContext;
  #store: TermStore | undefined;
  #leader: Promise<BackupLeader> | undefined;

  constructor(context: BackupsContext) {
    this.#context = context;
  }

  readonly implementation = implement('Backups', {
    CreateTarget: async (request, _, { signal }) =>
      (await this.#load()).createTarget(request, signal),
    ListTargets: async (request, _, { signal }) =>
      (await this.#load()).listTargets(request, signal),
    RemoveTarget: async (request) => (await this.#load()).removeTarget(request),
    CreateBackup: async (request, _, { signal }) => (await this.#load()).create(request, signal),
    CreateDeployerBackup: async (request, _, { signal }) =>
      (await this.#load()).createForDeployer(request, signal),
    ListBackups: async (request, _, { signal }) => (await this.#load()).list(request, signal),
    ListStates: () => ({
      states: this.#term()
        .view((view) => backupStates.all(view))
        .map(({ value }) => value),
      heldServiceIds: this.#term().view(heldServiceIds),
    }),
    Check: async (request, _, { signal }) => (await this.#load()).check(request, signal),
    GetKeys: async (request, _, { signal }) => (await this.#load()).keys(request, signal),
    Restore: async (request, _, { signal }) => (await this.#load()).restore(request, signal),
    FinishRestore: async (request, _, { signal }) =>
      (await this.#load()).finishRestore(request, signal),
    Resume: async () => (await this.#load()).resume(),
  });

  job(term: JobTerm & { readonly store: TermStore }): Job {
    const controller = backupsController(term, async () => (await this.#load()).scheduler);
    return {
      ...controller,
      start: (enqueue) => {
        this.#store = term.store;
        controller.start?.(enqueue);
      },
      drain: async () => {
        const leader = this.#leader;
        this.#store = this.#leader = undefined;
        await (await leader)?.stop();
      },
    };
  }

  /** The current term's queue of work on the repositories. */
  async queue(): Promise<KeyedQueue> {
    return (await this.#load()).queue;
  }

  #term(): TermStore {
    if (this.#store !== undefined) return this.#store;
    throw new RpcError(Code.UNAVAILABLE, 'this manager is not the leader');
  }

  #load(): Promise<BackupLeader> {
    const store = this.#term();
    return (this.#leader ??= import('./service.ts').then((module) =>
      module.leadBackups(this.#context, store),
    ));
  }
}
