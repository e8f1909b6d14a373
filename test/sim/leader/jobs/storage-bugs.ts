/** Bugs that are planted in the jobs for backups, images and registry logins. */
import type { Bug } from '../../planted.ts';

const SCHEDULER = 'src/main/workloads/volumes/backups/scheduler.ts';

export const STORAGE_BUGS: Readonly<Record<string, Bug>> = {
  'backups-overlap': {
    what: 'a requested backup does not wait for a scheduled one of the same volume',
    seed: 1,
    file: 'src/main/workloads/volumes/backups/create.ts',
    changes: [{ right: 'term.queue.run(ids,', wrong: 'term.queue.run([],' }],
  },
  'backup-starts-early': {
    what: 'a scheduled backup starts before its time',
    seed: 1,
    file: 'src/main/workloads/volumes/backups/core/due.ts',
    changes: [{ right: 'return nowMs < dueMs;', wrong: 'return nowMs < dueMs - 20_000;' }],
  },
  'backup-slot-leaks': {
    what: 'a finished backup still counts toward the limit of its node, so due backups never run',
    seed: 1,
    file: SCHEDULER,
    changes: [{ right: 'count(-1)', wrong: 'count(0)' }],
  },
  'backup-failure-not-stored': {
    what: 'a failed backup is not reported as a problem',
    seed: 1,
    file: 'src/main/workloads/volumes/backups/volume-backup.ts',
    changes: [
      {
        right: 'record(({ failure }) => ({ failure: failedAgain(failure, text, nowMs) }));',
        wrong: '',
      },
    ],
  },
  'backup-outlives-its-term': {
    what: 'a backup keeps running after its leader has lost leadership',
    seed: 1,
    file: 'src/main/workloads/volumes/backups/barrier.ts',
    changes: [{ right: 'Backup(request, { signal: this.#signal })', wrong: 'Backup(request, {})' }],
  },
  'backup-in-use-expires': {
    what: 'a backup expires while a restore or a drill is reading it',
    seed: 2,
    file: 'src/main/workloads/volumes/backups/retention.ts',
    changes: [{ right: '!inUse.has(id) && (', wrong: '(' }],
  },
  'stored-image-in-use-removed': {
    what: 'the stored image that a service would roll back to is removed',
    seed: 1,
    file: 'src/main/workloads/images/stored.ts',
    changes: [{ right: 'note(previousSpec?.task, spec.annotations.name);', wrong: '' }],
  },
  'pulled-image-in-use-removed': {
    what: 'a node removes the image that a service would roll back to',
    seed: 1,
    file: 'src/main/workloads/images/registries/collection.ts',
    changes: [{ right: '[spec.task, previousSpec?.task]', wrong: '[spec.task]' }],
  },
  'renewal-overwrites-login': {
    what: 'a renewal overwrites a login that a user made while the helper ran',
    seed: 1,
    file: 'src/main/workloads/images/registries/controller.ts',
    changes: [{ right: 'if (deepEqual(loginFor(tx, login.host), entry)) ', wrong: '' }],
  },
};
