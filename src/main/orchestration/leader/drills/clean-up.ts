/** Removes a drill's run and directories (DRL4). */
import type { Env } from '../../../../shared/kit/env.ts';
import { hasEnded, isAlive } from '../../../../shared/model/states.ts';
import type { Transaction } from '../../../cluster/store/transaction.ts';
import type { View } from '../../../cluster/store/view.ts';
import { backupStateOf, changeDrillState } from '../../../workloads/volumes/backup-state.ts';
import { drillDirectory } from '../../../workloads/volumes/moves/jobs.ts';
import { discard } from '../../../workloads/volumes/moves/write.ts';
import { volumeDiscards } from '../../../workloads/volumes/stored.ts';
import type { DrillTerm } from './context.ts';

const WAIT_MS = 60_000;
const POLL_MS = 250;

function removeRun(tx: Transaction, id: string): void {
  if (tx.services.get(id) !== undefined) tx.services.remove(id);
}

/** The orders to delete the directories stay stored until the node has carried them out. */
export function removeScratch(tx: Transaction, recordId: string, { newId }: Env): void {
  const scratch = backupStateOf(tx, recordId)?.drill?.scratch;
  if (scratch === undefined) return;
  removeRun(tx, scratch.id);
  const directories = [{ place: scratch.place, directory: drillDirectory(scratch) }];
  for (const value of scratch.snapshots)
    discard(tx, { id: value.recordId, value }, directories, newId);
  changeDrillState(tx, recordId, () => ({ scratch: undefined }));
}

/** Waits for the removal while the node is up, for a minute at most. */
export async function cleanUp(
  { store, env, sleep, signal }: DrillTerm,
  recordId: string,
  onProgress: (text: string) => void,
): Promise<void> {
  signal.throwIfAborted();
  const scratch = store.view((view) => backupStateOf(view, recordId)?.drill?.scratch);
  if (scratch === undefined) return;
  const { id, place } = scratch;
  const untilMs = env.nowMs() + WAIT_MS;
  const becomes = async (isDone: (view: View) => boolean): Promise<boolean> => {
    while (!store.view(isDone)) {
      if (env.nowMs() > untilMs || !store.view((view) => isAlive(view.nodes.get(place.nodeId))))
        return false;
      await sleep(POLL_MS, signal);
    }
    return true;
  };
  await store.update((tx) => removeRun(tx, id));
  // The engine refuses to delete a volume that a container uses.
  await becomes((view) => view.tasks.byService(id).every(hasEnded));
  await store.update((tx) => removeScratch(tx, recordId, env));
  const isDeleted = await becomes((view) =>
    volumeDiscards.all(view).every(({ value }) => value.directory !== drillDirectory(scratch)),
  );
  if (!isDeleted)
    onProgress(
      `Warning: node ${place.hostname} still has the restored data, and deletes it as soon as it can`,
    );
}
