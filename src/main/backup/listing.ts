/** Finds the repositories of volumes in a target. Restic cannot list anything but one repository. */
import { spawn } from 'node:child_process';
import { isS3, volumeOfRepository, VOLUMES_DIRECTORY } from '../../shared/model/backups.ts';
import { printable } from '../../shared/restic/output.ts';
import { runProgram } from '../../shared/restic/program.ts';
import type { StoredBackupTarget } from '../../shared/wire/gen/backups.ts';
import { listS3Directories } from './s3-listing.ts';

const TIMEOUT_MS = 60_000;

/** With `ls`, because a dead NFS server would block one of this process's I/O threads. */
async function listDirectory(path: string, signal: AbortSignal): Promise<string[]> {
  const entries: string[] = [];
  let error = '';
  const exit = await runProgram(spawn, ['ls', '--', `${path}/`], {
    env: { PATH: process.env['PATH'], LC_ALL: 'C' },
    signal,
    onOutput: (line) => void entries.push(line),
    onError: (line) => void (error ||= line),
  });
  if (exit === 0 || error.endsWith('No such file or directory')) return entries;
  throw new Error(printable(error || `ls ended with ${exit}`));
}

/** A directory that is not mounted looks empty, so verify the target first. */
export async function listRepositories(
  stored: StoredBackupTarget,
  signal: AbortSignal,
): Promise<{ name: string; recordId: string }[]> {
  const { location } = stored.target;
  const path = `${location}/${VOLUMES_DIRECTORY}`;
  const timeout = AbortSignal.timeout(TIMEOUT_MS);
  const limited = AbortSignal.any([signal, timeout]);
  try {
    const entries = isS3(location)
      ? await listS3Directories(path, stored.credentials, limited)
      : await listDirectory(path, limited);
    return entries.flatMap((entry) => volumeOfRepository(entry) ?? []);
  } catch (error) {
    if (!timeout.aborted) throw error;
    throw new Error(`cannot list ${path}: no answer within a minute`, { cause: error });
  }
}
