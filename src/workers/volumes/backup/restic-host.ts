import { join } from 'node:path';
import { Repository } from '../../../shared/restic/repository.ts';
import type { BackupRepository } from '../../../shared/wire/gen/backups.ts';
import type { VolumeTools } from '../tools.ts';

/** The directory of a volume's data, and the only entry at the top of its snapshots. */
export const DATA = '_data';

/** @throws Error if this node does not see the target */
export async function openRepository(
  tools: VolumeTools,
  access: BackupRepository,
  signal: AbortSignal,
): Promise<Repository> {
  const host = {
    env: process.env,
    hostPath: (path: string) => tools.hostPath(path),
    cacheDirectory: join(tools.directory, 'restic-cache'),
  };
  const repository = new Repository(host, access, signal);
  await repository.requireTarget();
  return repository;
}
