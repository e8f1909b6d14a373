/** Tries in a target what backups do there: writing and deleting locks and snapshots (BAK13). */
import { run } from '../../../../shared/host/run.ts';
import { whyOf } from '../../../../shared/kit/why.ts';
import { CLUSTER_REPOSITORY, isS3 } from '../../../../shared/model/backups/backups.ts';
import { printable } from '../../../../shared/restic/output.ts';
import type { StoredBackupTarget } from '../../../../shared/wire/gen/backups.ts';
import { listRepositories } from './listing.ts';
import { changeS3Object } from './s3.ts';

/** Restic ignores files whose names are not IDs, so one that cannot be deleted does no harm. */
const TRIAL_FILE = 'skein-trial';

type Refusal = { readonly action: 'write' | 'delete'; readonly text: string };

/** With programs, because a dead NFS server would block one of this process's I/O threads. */
async function tryDirectory(
  { target: { location }, credentials }: StoredBackupTarget,
  directory: string,
  signal: AbortSignal,
): Promise<Refusal | undefined> {
  const parent = `${location}/${CLUSTER_REPOSITORY}/${directory}`;
  // A locked bucket also refuses to overwrite the file of an earlier trial.
  const file = `${parent}/${TRIAL_FILE}-${crypto.randomUUID()}`;
  const options = { signal, timeoutMs: 60_000 };
  for (const action of ['write', 'delete'] as const) {
    try {
      if (isS3(location))
        await changeS3Object(action === 'write' ? 'PUT' : 'DELETE', file, credentials, signal);
      else if (action === 'write')
        await run('install', ['-D', '-m600', '/dev/null', file], options);
      else await run('rm', [file], options);
    } catch (error) {
      signal.throwIfAborted();
      return { action, text: `cannot ${action} files in ${parent} (${printable(whyOf(error))})` };
    }
  }
  return undefined;
}

/**
 * Resolves with a warning, or with an empty text. A target with backups is never refused, because a restore only reads.
 * @throws Error if the target is of no use
 */
export async function tryTarget(stored: StoredBackupTarget, signal: AbortSignal): Promise<string> {
  const locks = await tryDirectory(stored, 'locks', signal);
  if (locks?.action === 'write') return `${locks.text}, so new backups will fail`;
  if (locks !== undefined) {
    const text = `${locks.text}, so restic's locks would stay and block it; allow deletions in each locks/ directory`;
    if ((await listRepositories(stored, signal)).length === 0) throw new Error(text);
    return text;
  }
  const snapshots = await tryDirectory(stored, 'snapshots', signal);
  if (snapshots === undefined) return '';
  const effect = snapshots.action === 'write' ? 'new backups will fail' : 'old backups will stay';
  return `${snapshots.text}, so ${effect}`;
}
