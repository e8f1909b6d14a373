/** Finds the repositories of volumes in a target. Restic cannot list anything but one repository. */
import { run, RunError } from '../../../../shared/host/run.ts';
import {
  type Credentials,
  isS3,
  volumeOfRepository,
  VOLUMES_DIRECTORY,
} from '../../../../shared/model/backups/backups.ts';
import { printable } from '../../../../shared/restic/output.ts';
import type { StoredBackupTarget } from '../../../../shared/wire/gen/backups.ts';
import { listS3Directories } from './s3.ts';

const TIMEOUT_MS = 60_000;

/** With `ls`, because a dead NFS server would block one of this process's I/O threads. */
async function listDirectory(path: string, signal: AbortSignal): Promise<string[]> {
  const env = { PATH: process.env['PATH'], LC_ALL: 'C' };
  try {
    const output = await run('ls', ['--', `${path}/`], { env, signal, timeoutMs: TIMEOUT_MS });
    return output.split('\n');
  } catch (cause) {
    if (!(cause instanceof RunError)) throw cause;
    if (cause.stderr.endsWith('No such file or directory')) return [];
    throw new Error(printable(cause.message.split('\n')[0] ?? ''), { cause });
  }
}

export async function listDirectories(
  path: string,
  credentials: Credentials,
  signal: AbortSignal,
): Promise<string[]> {
  const timeout = AbortSignal.timeout(TIMEOUT_MS);
  const limited = AbortSignal.any([signal, timeout]);
  try {
    return isS3(path)
      ? await listS3Directories(path, credentials, limited)
      : await listDirectory(path, limited);
  } catch (error) {
    if (!timeout.aborted) throw error;
    throw new Error(`cannot list ${path}: no answer within a minute`, { cause: error });
  }
}

/** A directory that is not mounted looks empty, so verify the target first. */
export async function listRepositories(
  { target, credentials }: StoredBackupTarget,
  signal: AbortSignal,
): Promise<{ name: string; recordId: string }[]> {
  const path = `${target.location}/${VOLUMES_DIRECTORY}`;
  const entries = await listDirectories(path, credentials, signal);
  return entries.flatMap((entry) => volumeOfRepository(entry) ?? []);
}
