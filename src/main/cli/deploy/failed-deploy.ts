/**
 * Keeps `skein deploy || skein rollback` from undoing a good release (RLS94). The cluster never learns of an invalid
 * file or a failed build, so the client remembers the failure.
 */
import { existsSync } from 'node:fs';
import { mkdir, rm, stat, writeFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import type { Cluster } from '../../../shared/client/cluster.ts';
import type { StackLock } from '../../../shared/client/deploy/apply/lock.ts';
import { listReleases } from '../../../shared/client/deploy/releases.ts';
import { planRollback } from '../../../shared/client/deploy/rollback/rollback.ts';
import { skeinCommand } from '../../../shared/client/diagnosis/diagnosis.ts';
import { valueDigest } from '../../../shared/client/spec-digest.ts';
import { millisOf } from '../../../shared/model/time.ts';
import { cachePath } from '../cache-path.ts';
import { CommandError } from '../command-error.ts';

const REMEMBERED_MS = 600_000;

/** `socket` is the flag's value. `stack` is empty if the files could not be read. */
export type DeployTarget = { readonly socket: string; readonly stack: string };

/** An empty file, whose time is that of the failure. */
const fileOf = ({ socket, stack }: DeployTarget): string =>
  cachePath('failed-deploys', valueDigest([process.cwd(), socket, stack]).slice(0, 32));

const filesOf = (target: DeployTarget): string[] =>
  [target, { ...target, stack: '' }].map(fileOf).filter(existsSync);

export async function rememberFailedDeploy(target: DeployTarget): Promise<void> {
  const file = fileOf(target);
  await mkdir(dirname(file), { recursive: true });
  await writeFile(file, '');
}

export async function forgetFailedDeploy(target: DeployTarget): Promise<void> {
  for (const file of filesOf(target)) await rm(file, { force: true });
}

/** For a rollback without a number. @throws CommandError if a deploy has just failed and left nothing to undo */
export async function refuseNeedlessRollback(
  cluster: Cluster,
  target: DeployTarget,
  { lockId }: StackLock,
): Promise<void> {
  const failures = await Promise.all(filesOf(target).map((file) => stat(file)));
  const failureAgeMs = Math.min(...failures.map(({ mtimeMs }) => Date.now() - mtimeMs));
  if (failureAgeMs >= REMEMBERED_MS || lockId === undefined) return;
  const { stack } = target;
  const [newest] = await listReleases(cluster, stack);
  if (newest?.outcome !== 'succeeded' || !newest.current) return;
  // The lock has just been taken, so it shows the leader's time, which may differ from this computer's.
  const { holder } = await cluster.releases.LockStack({
    stack,
    lockId,
    action: 'rollback',
    renew: true,
  });
  const releaseAgeMs = millisOf(holder?.since) - millisOf(newest.time);
  if (releaseAgeMs < failureAgeMs && !newest.automatic) return;
  const { release } = await planRollback(cluster, stack);
  throw new CommandError(
    `cannot roll back stack ${stack}: a deploy from this directory has just failed, but the successful release ${newest.number} runs. ` +
      `To undo that release too: ${skeinCommand('stack', 'rollback', stack, String(release.number))}`,
  );
}
