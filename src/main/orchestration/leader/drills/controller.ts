/** The leader's job for drills. The key is the ID of a volume's record. Every leader loads this file. */
import { type Job, type JobTerm, resultOf } from '../../../cluster/store/controller.ts';
import type { View } from '../../../cluster/store/view.ts';
import { backupStateOf, backupStates } from '../../../workloads/volumes/backup-state.ts';
import { settingsOf, volumePolicies, volumeRecords } from '../../../workloads/volumes/stored.ts';
import type { DrillScheduler } from './scheduler.ts';

const POLL_MS = 5000;
const ALL_VOLUMES = '';

function hasWork(view: View, id: string): boolean {
  const { scratch, schedule } = backupStateOf(view, id)?.drill ?? {};
  const record = volumeRecords.get(view, id)?.value;
  return Boolean(
    scratch || schedule || (record && settingsOf(view, record)?.backup?.drill?.schedule),
  );
}

export function drillsController(
  { store, env }: JobTerm,
  load: () => Promise<DrillScheduler>,
): Job {
  let scheduler: DrillScheduler | undefined;
  return {
    name: 'drills',
    ignoresTasks: true,
    onChanges(changes, enqueue) {
      for (const change of changes) {
        const key = volumePolicies.of(change)
          ? ALL_VOLUMES
          : backupStates.of(change)?.value.recordId;
        if (key !== undefined) enqueue(key);
      }
    },
    *reconcile(id, enqueue) {
      if (id === ALL_VOLUMES) {
        for (const { value } of store.view((view) => backupStates.all(view)))
          enqueue(value.recordId);
        return undefined;
      }
      if (!store.view((view) => hasWork(view, id))) return undefined;
      scheduler ??= yield* resultOf(load());
      yield* scheduler.reconcile(id);
      // All volumes share one timer.
      return (Math.floor(env.nowMs() / POLL_MS) + 1) * POLL_MS;
    },
  };
}
