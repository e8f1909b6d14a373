import { hostname } from 'node:os';
import { Repository } from '../../../../shared/restic/repository.ts';
import type { BackupRepository } from '../../../../shared/wire/gen/backups.ts';
import { programStatus } from '../../../base/kit/programs/status.ts';

/** The repository, for restic on this machine. */
export const localRepository = (access: BackupRepository, signal: AbortSignal): Repository =>
  new Repository({ env: process.env }, access, signal);

/** @throws Error if this machine does not see the target, or cannot use its restic */
export async function openRepository(
  access: BackupRepository,
  signal: AbortSignal,
): Promise<Repository> {
  const { problem } = await programStatus('restic');
  if (problem !== '') throw new Error(`on manager ${hostname()}, ${problem}`);
  const repository = localRepository(access, signal);
  await repository.requireTarget();
  return repository;
}
