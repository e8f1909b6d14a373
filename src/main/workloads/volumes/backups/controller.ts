/** The leader's job for backups. The key is the ID of a volume's record. Every leader loads this file. */
import { type Job, type JobTerm, resultOf } from '../../../cluster/store/controller.ts';
import { settingsOf, volumePolicies, volumeRecords } from '../stored.ts';
import type { Scheduler } from './scheduler.ts';
import { allTargets } from './stored.ts';
import { afterTaking } from './unknown.ts';

/** A volume with backups is polled, because links to nodes and their abilities change without a commit. */
const POLL_MS = 2000;
const ALL_VOLUMES = '';

/** @param load is called only when the cluster has a target, or the settings of a volume ask for backups */
export function backupsController({ store, env }: JobTerm, load: () => Promise<Scheduler>): Job {
  let scheduler: Scheduler | undefined;
  return {
    name: 'backups',
    ignoresTasks: true,
    start: (enqueue) => enqueue(ALL_VOLUMES),
    onChanges(changes, enqueue) {
      for (const change of changes) {
        const key = volumePolicies.of(change) ? ALL_VOLUMES : volumeRecords.of(change)?.id;
        if (key !== undefined) enqueue(key);
      }
    },
    *reconcile(id, enqueue) {
      if (id === ALL_VOLUMES) {
        for (const record of store.view((view) => volumeRecords.all(view))) enqueue(record.id);
        // A snapshot may be from before any volume had backup settings (BAK79).
        if (store.view(allTargets).length > 0) scheduler ??= yield* resultOf(load());
        return undefined;
      }
      const taken = store.head((view) => afterTaking(view, id));
      if (taken !== undefined) yield taken;
      const record = store.view((view) => volumeRecords.get(view, id));
      if (!record || !store.view((view) => settingsOf(view, record.value)?.backup))
        return undefined;
      scheduler ??= yield* resultOf(load());
      yield* scheduler.reconcile(id);
      // All volumes share one timer.
      return (Math.floor(env.nowMs() / POLL_MS) + 1) * POLL_MS;
    },
  };
}
