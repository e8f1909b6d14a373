/** Starts the drills that are due or requested, and stores their results (DRL5). */
import { whyOf } from '../../../../shared/kit/why.ts';
import { printable } from '../../../../shared/restic/output.ts';
import { Code, RpcError } from '../../../../shared/rpc/errors.ts';
import { failedPrecondition } from '../../../../shared/rpc/refusals.ts';
import { type DrillRequest, DrillState } from '../../../../shared/wire/gen/backups.ts';
import type { RestoreProof } from '../../../../shared/wire/gen/volume_records.ts';
import type { Write } from '../../../cluster/store/controller.ts';
import type { View } from '../../../cluster/store/view.ts';
import {
  backupStateOf,
  changeBackupState,
  changeDrillState,
} from '../../../workloads/volumes/backup-state.ts';
import {
  failedAgain,
  isDrillDue,
  nextDue,
  scheduleText,
} from '../../../workloads/volumes/backups/core/due.ts';
import { KeyedQueue } from '../../../workloads/volumes/backups/term.ts';
import { settingsOf, volumeRecords } from '../../../workloads/volumes/stored.ts';
import { cleanUp, removeScratch } from './clean-up.ts';
import type { DrillTerm } from './context.ts';
import { Drill, type Watcher } from './drill.ts';
import { isMounted, subjectOf, UnfitNodeError } from './plan.ts';

/** A volume's schedule begins with its first backup. */
function scheduleOf(view: View, id: string): string {
  const record = volumeRecords.get(view, id)?.value;
  const backup = record && settingsOf(view, record)?.backup;
  if (backup?.drill === undefined || backupStateOf(view, id)?.lastAt === undefined) return '';
  return scheduleText({ ...backup, schedule: backup.drill.schedule });
}

export class DrillScheduler {
  readonly #term: DrillTerm;
  /** By the ID of a volume's record. */
  readonly #drills = new KeyedQueue();
  #isScheduledRunning = false;

  constructor(term: DrillTerm) {
    this.#term = term;
  }

  drain(): Promise<void> {
    return this.#drills.drain();
  }

  *reconcile(id: string): Generator<Write, void> {
    const { store, env } = this.#term;
    if (this.#drills.isBusy(id)) return;
    const state = store.head((view) => backupStateOf(view, id)?.drill) ?? DrillState.create();
    const schedule = store.head((view) => scheduleOf(view, id));
    // An earlier leader has left it.
    if (state.scratch !== undefined) yield (tx) => removeScratch(tx, id, env);
    else if (schedule !== state.schedule)
      yield (tx) => changeDrillState(tx, id, () => nextDue(schedule, env));
    else if (!isDrillDue(state, env)) return;
    else if (!store.head((view) => isMounted(view, id)))
      yield (tx) => changeDrillState(tx, id, () => nextDue(schedule, env));
    else if (!this.#isScheduledRunning) this.#startScheduled(id);
  }

  #startScheduled(id: string): void {
    const { store, signal, log } = this.#term;
    if (store.head((view) => volumeRecords.get(view, id)?.value.operation)) return;
    this.#isScheduledRunning = true;
    void this.run({ recordId: id, nodeId: '' }, { signal, onProgress: () => undefined })
      .catch((error: unknown) => {
        if (!signal.aborted)
          log.warn({ error: whyOf(error) }, 'a scheduled restore drill has failed');
      })
      .finally(() => (this.#isScheduledRunning = false));
  }

  /** @throws RpcError if the drill fails */
  async run(
    request: DrillRequest,
    { signal: cancelled, onProgress }: Watcher,
  ): Promise<RestoreProof> {
    const term = this.#term;
    const { recordId } = request;
    const signal = AbortSignal.any([cancelled, term.signal]);
    if (this.#drills.isBusy(recordId)) onProgress('Waiting for another drill of this volume');
    try {
      return await this.#drills.run([recordId], async () => {
        try {
          return await this.#judge(request, { signal, onProgress });
        } finally {
          await cleanUp(term, recordId, onProgress);
        }
      });
    } catch (error) {
      if (!term.signal.aborted) throw error;
      throw new RpcError(
        Code.ABORTED,
        'cannot finish the restore drill: the leader has changed; run it again',
      );
    }
  }

  async #judge({ recordId, nodeId }: DrillRequest, watcher: Watcher): Promise<RestoreProof> {
    const { store, env, log } = this.#term;
    const subject = store.view((view) => subjectOf(view, recordId));
    const { name } = subject.value;
    if (!store.view((view) => isMounted(view, recordId)))
      throw failedPrecondition(
        `cannot drill volume ${name}: no service mounts it; deploy one that does`,
      );
    await store.update((tx) => {
      changeBackupState(tx, subject, () => ({}));
      removeScratch(tx, recordId, env);
    });
    const proofs = await new Drill(this.#term, subject, watcher)
      .run(nodeId)
      .catch(async (error: unknown) => {
        watcher.signal.throwIfAborted();
        const text = printable(whyOf(error));
        if (error instanceof UnfitNodeError)
          throw failedPrecondition(`cannot drill volume ${name}: ${text}`);
        await store.update((tx) =>
          changeDrillState(tx, recordId, ({ failure }) => ({
            failure: failedAgain(failure, text, env.nowMs()),
          })),
        );
        throw failedPrecondition(`the restore drill of volume ${name} has failed: ${text}`);
      });
    await store.update((tx) => {
      for (const [id, proof] of [[recordId, proofs.own] as const, ...proofs.others])
        changeDrillState(tx, id, ({ schedule }) => ({
          ...nextDue(schedule, env),
          proof,
          failure: undefined,
        }));
    });
    log.info({ volume: name, backup: proofs.own.backupId }, 'a restore drill has passed');
    return proofs.own;
  }
}
