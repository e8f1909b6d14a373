/** Removes the one-off commands that have ended, or that have found no node (RUN4). */
import { isRun } from '../../../../shared/model/services/runs.ts';
import { hasEnded, isWanted } from '../../../../shared/model/states.ts';
import { millisOf } from '../../../../shared/model/time.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { Controller, Leading, Reconciliation } from '../../../cluster/store/controller.ts';
import { volumeRecords } from '../../../workloads/volumes/stored.ts';

/** For the client to read why its task has ended. */
const LINGER_MS = 10_000;
/** A client gives up sooner, so this is for one that was killed. */
const UNPLACED_MS = 60_000;

type Run = { readonly name: string; endedAtMs?: number };

export function runs({ store, env }: Leading): Controller {
  const known = new Map<string, Run>();

  /** A volume's record remembers removed services, but a run never returns. */
  function* forget(id: string, { name }: Run): Reconciliation {
    for (;;) {
      const record = store.head((view) =>
        volumeRecords
          .all(view)
          .find(({ value }) => value.users.some(({ service }) => service === name)),
      );
      if (record === undefined) return void known.delete(id);
      const users = record.value.users.filter(({ service }) => service !== name);
      yield (tx) => volumeRecords.update(tx, record.id, { ...record.value, users });
    }
  }

  return {
    name: 'runs',
    get ignoresTasks() {
      return known.size === 0;
    },
    onChanges(changes, enqueue) {
      for (const { kind, object } of changes) {
        if (kind === 'service' && isRun(object.spec.annotations)) {
          known.getOrInsert(object.id, { name: object.spec.annotations.name });
          enqueue(object.id);
        } else if (known.size > 0 && kind === 'task' && known.has(object.serviceId))
          enqueue(object.serviceId);
      }
    },
    *reconcile(id) {
      const run = known.get(id);
      if (run === undefined) return undefined;
      const service = store.head((view) => view.services.get(id));
      if (service === undefined) return yield* forget(id, run);
      const rows = store.head((view) => view.tasks.byService(id));
      if (rows.some((row) => hasEnded(row) || !isWanted(row))) run.endedAtMs ??= env.nowMs();
      else if (rows.some(({ state }) => state >= TaskState.ASSIGNED)) return undefined;
      const dueMs =
        run.endedAtMs === undefined
          ? millisOf(service.meta.createdAt) + UNPLACED_MS
          : run.endedAtMs + LINGER_MS;
      if (dueMs > env.nowMs()) return dueMs;
      yield (tx) => tx.services.remove(id);
      return undefined;
    },
  };
}
