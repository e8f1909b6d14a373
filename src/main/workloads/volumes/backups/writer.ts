/** Reads and adds the claims that give a cluster's backups one writer (BAK70). */
import { whyOf } from '../../../../shared/kit/why.ts';
import { withTargetRemedy } from '../../../../shared/restic/output.ts';
import { failedPrecondition } from '../../../../shared/rpc/refusals.ts';
import type { ResumeBackupsResponse } from '../../../../shared/wire/gen/backups.ts';
import { claimName, nextNumber, parseClaims } from './core/claims.ts';
import { heldServiceIds } from './held-services.ts';
import {
  areHeartbeatsHeld,
  claimsOf,
  hasLastClaim,
  isHeld,
  isReadOnly,
  missingClaims,
  putClaims,
  readOnlyTargets,
  resumeBackups,
  writableTarget,
  writerOf,
} from './hold.ts';
import { allTargets, clusterAccess, type Target } from './stored.ts';
import type { Term } from './term.ts';
import { decide, undecidedBackups } from './unknown.ts';

/** Stores the target's claims, from which every manager can tell whether it is read-only. */
export async function readClaims(
  { store, env, claimFiles }: Term,
  target: Target,
  signal: AbortSignal,
): Promise<void> {
  const listed = parseClaims(await claimFiles.list(clusterAccess(target), signal)).map(claimName);
  const known = store.view((view) => claimsOf(view, target)).map(claimName);
  if (listed.every((name) => known.includes(name))) return;
  await store.update((tx) =>
    putClaims(tx, env, target, parseClaims([...claimsOf(tx, target).map(claimName), ...listed])),
  );
}

/** Makes this cluster the target's writer, unless it already is. */
function claim(term: Term, target: Target, when: 'always' | 'if writable', signal: AbortSignal) {
  const { store, env, queue, claimFiles } = term;
  const claiming = queue.run([`claims ${target.target.id}`], async () => {
    await readClaims(term, target, signal);
    const claims = store.view((view) => claimsOf(view, target));
    const writerId = store.view(writerOf).id;
    if (store.view((view) => hasLastClaim(view, target))) return false;
    if (when === 'if writable' && store.view((view) => isReadOnly(view, target))) return false;
    const missing = store.view((view) => missingClaims(view, target));
    const number = nextNumber([...claims, ...missing]);
    for (const each of [...missing, { number, writerId, timeMs: Math.floor(env.nowMs()) }])
      await claimFiles.add(clusterAccess(target), claimName(each), signal);
    await readClaims(term, target, signal);
    return true;
  });
  return claiming.catch((error: unknown) => {
    signal.throwIfAborted();
    const place = `backup target ${target.target.name} on manager ${term.hostname()}`;
    throw failedPrecondition(withTargetRemedy(`cannot use ${place}: ${whyOf(error)}`));
  });
}

/** Call it before each write to a target. @throws RpcError unless the target names this cluster as its writer */
export async function requireWriter(
  term: Term,
  name: string,
  signal: AbortSignal,
): Promise<Target> {
  const writable = (): Target => term.store.view((view) => writableTarget(view, name));
  await claim(term, writable(), 'if writable', signal);
  return writable();
}

/** For a new leader, so that neither `--resume-backups` nor a replaced cluster's problem waits for the next backup. */
export function checkWriters(term: Term, signal: AbortSignal): void {
  for (const target of term.store.view(allTargets)) {
    claim(term, target, 'if writable', signal).catch((error: unknown) => {
      if (!signal.aborted) term.log.warn({ error }, 'cannot check the writer of a backup target');
    });
  }
}

export async function resume(term: Term, signal: AbortSignal): Promise<ResumeBackupsResponse> {
  const { store, env } = term;
  const resumed = new Set(store.view(readOnlyTargets));
  const resumedHeartbeats = store.view(areHeartbeatsHeld);
  const resumedServices = store.view(heldServiceIds).length > 0;
  const hadUnknownBackups = store.view(undecidedBackups).length > 0;
  await store.update((tx) => {
    decide(tx);
    if (isHeld(tx)) resumeBackups(tx, env, writerOf(tx));
  });
  const errors: string[] = [];
  for (const target of store.view(allTargets)) {
    try {
      if (await claim(term, target, 'always', signal)) resumed.add(target.target.name);
    } catch (error) {
      signal.throwIfAborted();
      errors.push(whyOf(error));
    }
  }
  if (errors.length === 0)
    return {
      targets: [...resumed].toSorted(),
      resumedHeartbeats,
      hadUnknownBackups,
      resumedServices,
    };
  throw failedPrecondition(
    `${errors.join('. ')}. Then repeat "skein backup resume". Any other targets are resumed`,
  );
}
