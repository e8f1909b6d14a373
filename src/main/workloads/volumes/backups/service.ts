/** The leader's backups during one term: the scheduler, and the calls of the `Backups` service. */
import { Code, RpcError } from '../../../../shared/rpc/errors.ts';
import type {
  CreateBackupRequest,
  CreateDeployerBackupRequest,
  FinishRestoreRequest,
  RemoveBackupTargetRequest,
} from '../../../../shared/wire/gen/backups.ts';
import type { TermStore } from '../../../cluster/store/term-store.ts';
import type { BackupsContext } from './context.ts';
import { claimFilesOf } from './claim-files.ts';
import { checkWriters, resume } from './writer.ts';
import { finishRestore } from './after-restore.ts';
import { backupKeys, checkBackups, listBackups } from './catalog.ts';
import { ClusterState } from './cluster-state.ts';
import { createBackups } from './create.ts';
import { DeployerBackups } from './deployer.ts';
import { beginRestores } from './restore.ts';
import { RepositoryStacks } from './repository-stacks.ts';
import { surveyTargets } from './survey.ts';
import { Scheduler } from './scheduler.ts';
import { createTarget, describeTargets, removeTarget } from './targets.ts';
import { KeyedQueue, type Term } from './term.ts';
import { openRepository } from './local-restic.ts';

export type BackupLeader = ReturnType<typeof leadBackups>;

export function leadBackups(context: BackupsContext, store: TermStore) {
  const term: Term = {
    ...context,
    store,
    claimFiles: claimFilesOf(context.clusterId),
    open: openRepository,
    termId: context.env.newId(),
    stacks: new RepositoryStacks(),
    queue: new KeyedQueue(),
  };
  const cluster = new ClusterState(term);
  const stopped = new AbortController();
  const ended = AbortSignal.any([store.signal, stopped.signal]);
  checkWriters(term, ended);
  term.queue
    .run(['survey'], () => surveyTargets(term, ended))
    .catch((error: unknown) => {
      if (!ended.aborted) term.log.warn({ error }, 'cannot read the backup targets');
    });
  const scheduler = new Scheduler(term, cluster, ended);
  const ofDeployers = new DeployerBackups(term, cluster, scheduler);
  /** A call that is also cancelled when the term ends. */
  const call =
    <R, T>(run: (term: Term, request: R, signal: AbortSignal) => Promise<T>) =>
    (request: R, signal: AbortSignal): Promise<T> =>
      run(term, request, AbortSignal.any([signal, ended]));
  return {
    queue: term.queue,
    scheduler,
    /** Cancels what is running, and waits for restic. The next leader repeats scheduled work, which is still due. */
    stop: (): Promise<void> => {
      stopped.abort(new RpcError(Code.UNAVAILABLE, 'this manager is no longer the leader'));
      return term.queue.drain();
    },
    createTarget: call(createTarget),
    listTargets: call(describeTargets),
    removeTarget: (request: RemoveBackupTargetRequest) =>
      store.update((tx) => removeTarget(tx, request)).then(() => ({})),
    create: call(async (_, request: CreateBackupRequest, signal) => {
      await scheduler.awaitNodes(request.recordIds, signal);
      return createBackups(term, cluster, request, signal);
    }),
    createForDeployer: call((_, request: CreateDeployerBackupRequest, signal) =>
      ofDeployers.create(request, signal),
    ),
    list: call(listBackups),
    check: call(checkBackups),
    keys: call(backupKeys),
    restore: call(beginRestores),
    finishRestore: call((_, request: FinishRestoreRequest, signal) =>
      finishRestore(term, request, signal).then(() => ({})),
    ),
    resume: () => resume(term, ended),
  };
}
