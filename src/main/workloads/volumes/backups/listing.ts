/** Lists a target without restic, which cannot list anything but one repository, and is slow to open that. */
import { run, RunError } from '../../../../shared/host/run.ts';
import {
  type Credentials,
  isS3,
  shortBackupId,
  volumeOfRepository,
  VOLUMES_DIRECTORY,
} from '../../../../shared/model/backups/backups.ts';
import { printable } from '../../../../shared/restic/output.ts';
import { addressOf } from '../../../../shared/restic/repository.ts';
import type { BackupRepository, StoredBackupTarget } from '../../../../shared/wire/gen/backups.ts';
import { listS3Names } from './s3.ts';

const TIMEOUT_MS = 60_000;

/** With `ls`, because a dead NFS server would block one of this process's I/O threads. */
async function listDirectory(path: string, signal: AbortSignal): Promise<string[]> {
  const env = { PATH: process.env['PATH'], LC_ALL: 'C' };
  try {
    const output = await run('ls', ['--', `${path}/`], { env, signal, timeoutMs: TIMEOUT_MS });
    return output.split('\n').filter((name) => name !== '');
  } catch (cause) {
    if (!(cause instanceof RunError)) throw cause;
    if (cause.stderr.endsWith('No such file or directory')) return [];
    throw new Error(printable(cause.message.split('\n')[0] ?? ''), { cause });
  }
}

/** @param kind what the path has, because a bucket lists the two apart */
export async function listNames(
  path: string,
  credentials: Credentials,
  signal: AbortSignal,
  kind: 'directories' | 'files' = 'directories',
): Promise<string[]> {
  const timeout = AbortSignal.timeout(TIMEOUT_MS);
  const limited = AbortSignal.any([signal, timeout]);
  try {
    return isS3(path)
      ? await listS3Names(path, credentials, limited, kind)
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
  const entries = await listNames(path, credentials, signal);
  return entries.flatMap((entry) => volumeOfRepository(entry) ?? []);
}

/** A snapshot's file is named after the hash of its content, so the same ID means the same snapshot. */
export async function listSnapshotIds(
  access: BackupRepository,
  signal: AbortSignal,
): Promise<Set<string>> {
  const path = `${addressOf(access)}/snapshots`;
  return new Set((await listNames(path, access.credentials, signal, 'files')).map(shortBackupId));
}
