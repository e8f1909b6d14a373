import type { Repository } from '../../../../shared/restic/repository.ts';
import type { ServiceClient } from '../../../../shared/rpc/service.ts';
import type { BackupRepository } from '../../../../shared/wire/gen/backups.ts';
import type { JobTerm } from '../../../cluster/store/controller.ts';
import type { KeyedQueue } from '../../../workloads/volumes/backups/term.ts';
import type { VolumeWork } from '../volume-moves/context.ts';
import type { Sleep } from './waits.ts';

/** What a drill does outside the store. */
export type DrillWorld = {
  /** Without a cache, which could hide damage. */
  readonly open: (
    access: BackupRepository,
    signal: AbortSignal,
  ) => Promise<Pick<Repository, 'snapshots' | 'sizes'>>;
  /** Starts the container of a run, which waits for a client. */
  readonly attach: (nodeId: string, taskId: string, signal: AbortSignal) => Promise<void>;
  readonly node: (nodeId: string) => Pick<ServiceClient<'NodeBackups'>, 'RunHook'>;
};

export type DrillTerm = JobTerm &
  VolumeWork &
  DrillWorld & {
    /** Shared with backups, by the ID of a volume's record. */
    readonly queue: KeyedQueue;
    readonly sleep: Sleep;
  };
