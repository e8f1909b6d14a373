/**
 * Keeps `skein deploy || skein rollback` from undoing a good release (RLS94). An invalid file or a failed build makes
 * no release, so the client reports the failure to the leader. It also remembers it, for a deploy that could not reach
 * the cluster or parse its flags, and for a leader that is older or has changed.
 */
import { randomUUID } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir, rm, stat, writeFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import type { Cluster } from '../../../shared/client/cluster.ts';
import type { StackLock } from '../../../shared/client/deploy/apply/lock.ts';
import { listReleases } from '../../../shared/client/releases.ts';
import { planRollback } from '../../../shared/client/deploy/rollback/rollback.ts';
import { skeinCommand } from '../../../shared/client/diagnosis/diagnosis.ts';
import { valueDigest } from '../../../shared/client/spec-digest.ts';
import { millisOf } from '../../../shared/model/time.ts';
import { RpcError } from '../../../shared/rpc/errors.ts';
import { cachePath } from '../cache-path.ts';
import { CommandError } from '../command-error.ts';
import { withClusterInBatch } from '../connection.ts';

const REMEMBERED_MS = 600_000;
/** Enough for an SSH login after a manager that is down. */
const REPORT_MS = 8000;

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

/** @param find returns the selected cluster's socket and the stack, or undefined to report nothing */
export async function reportFailedDeploy(
  find: () => Promise<DeployTarget | undefined>,
): Promise<void> {
  try {
    const target = await find();
    if (target === undefined) return;
    const request = { stack: target.stack, lockId: randomUUID(), action: 'deploy', renew: true };
    await withClusterInBatch(target.socket, ({ releases }) =>
      releases.LockStack({ ...request, deployFailed: true }, { timeoutMs: REPORT_MS }),
    );
  } catch (error) {
    // An unknown or unreachable cluster must not distract from the deploy's own error.
    if (!(error instanceof RpcError || error instanceof CommandError)) throw error;
  }
}

/** For a rollback without a number. @throws CommandError if a deploy has just failed and left nothing to undo */
export async function refuseNeedlessRollback(
  cluster: Cluster,
  target: DeployTarget,
  { lockId }: StackLock,
): Promise<void> {
  if (lockId === undefined) return;
  const { stack } = target;
  // The lock has just been taken, so it shows the leader's time, which may differ from this computer's.
  const { holder, deployFailedAt } = await cluster.releases.LockStack({
    stack,
    lockId,
    action: 'rollback',
    renew: true,
  });
  const failures = await Promise.all(filesOf(target).map((file) => stat(file)));
  const failureAgeMs = Math.min(
    deployFailedAt ? millisOf(holder?.since) - millisOf(deployFailedAt) : Infinity,
    ...failures.map(({ mtimeMs }) => Date.now() - mtimeMs),
  );
  if (failureAgeMs >= REMEMBERED_MS) return;
  const [newest] = await listReleases(cluster, stack);
  if (newest?.outcome !== 'succeeded' || !newest.current) return;
  const releaseAgeMs = millisOf(holder?.since) - millisOf(newest.time);
  if (releaseAgeMs < failureAgeMs && !newest.automatic) return;
  const { release } = await planRollback(cluster, stack);
  throw new CommandError(
    `cannot roll back stack ${stack}: a deploy has just failed, but the successful release ${newest.number} runs. ` +
      `To undo that release too: ${skeinCommand('stack', 'rollback', stack, String(release.number))}`,
  );
}
