/**
 * Runs the rest of a deploy in place of its client, with the client's code. Any command can take the lock
 * from the leader at once, which ends this work.
 */
import type { Cluster } from '../../../shared/client/cluster.ts';
import { ReleaseDriver } from '../../../shared/client/deploy/driver.ts';
import { ClientError } from '../../../shared/client/errors.ts';
import { checkTimeoutMs } from '../../../shared/model/services/releases.ts';
import { millisOf } from '../../../shared/model/time.ts';
import { StoredStackLock } from '../../../shared/wire/gen/releases.ts';
import type { JobTerm } from '../../cluster/store/controller.ts';
import type { Transaction } from '../../cluster/store/transaction.ts';
import type { View } from '../../cluster/store/view.ts';
import { hasSwitched } from './checks.ts';
import { isLeaders, liveLock } from './locks.ts';
import { CHECK, checkOf, LOCK, RELEASE, releaseKey, releasesOf, stackKey } from './stored.ts';

/** A check that is this overdue, as after a restore from a backup, can no longer blame a failure on the release. */
const OVERDUE_MS = 3_600_000;

/** Takes the lock, unless a client has it or nothing is left to check. */
function claim({ env }: JobTerm, tx: Transaction, stack: string) {
  if (liveLock(tx, stack, env.nowMs()) !== undefined) return undefined;
  const key = stackKey(stack);
  const expired = LOCK.get(tx, key);
  const [newest] = releasesOf(tx, stack);
  const open = newest && checkOf(tx, newest.release);
  if (
    newest === undefined ||
    open === undefined ||
    env.nowMs() > millisOf(open.time) + open.check.timeoutMs + OVERDUE_MS ||
    (newest.release.outcome !== 'failed' && newest.release.restores === 0 && !hasSwitched(tx, open))
  ) {
    CHECK.remove(tx, key);
    if (expired !== undefined && isLeaders(expired)) LOCK.remove(tx, key);
    return undefined;
  }
  // A client that was only cut off may renew its lock and continue, unless it still has changes to store.
  const mayReturn = open.isApplied && expired?.lockId === newest.lockId;
  const lockId = mayReturn ? newest.lockId : env.newId();
  const { release } = newest;
  const holder = { author: release.author, action: 'deploy', since: release.time };
  const undoRight = expired?.undoRight;
  LOCK.put(tx, env.newId, StoredStackLock.create({ lockId, holder, undoRight }), key);
  RELEASE.put(tx, env.newId, { ...newest, lockId }, releaseKey(release));
  return { lockId, release, open };
}

export async function takeOver(
  term: JobTerm,
  stack: string,
  connect: (author: string, beforeCall: () => void) => Cluster,
): Promise<void> {
  const { store, log } = term;
  const claimed = await store.update((tx) => claim(term, tx, stack));
  if (claimed === undefined) return;
  const { lockId, release, open } = claimed;
  const isHeld = (view: View): boolean => {
    const lock = LOCK.get(view, stackKey(stack));
    return lock?.lockId === lockId && isLeaders(lock);
  };
  const lost = new AbortController();
  const signal = AbortSignal.any([term.signal, lost.signal]);
  const requireHeld = (): void => {
    if (!signal.aborted && !store.head(isHeld)) lost.abort();
    signal.throwIfAborted();
  };
  const lock = { stack, lockId, signal, confirm: async () => requireHeld() };
  const cluster = connect(release.author, requireHeld);
  try {
    const options = { atomic: open.check.atomic, timeoutMs: checkTimeoutMs(open.check) };
    await new ReleaseDriver(cluster, lock, options).resume(release, open);
  } catch (error) {
    if (signal.aborted) return;
    if (!(error instanceof ClientError) || error.code === 'unavailable') throw error;
    log.info({ stack, release: release.number, why: error.message }, 'a release has failed');
  }
  await store.update((tx) => {
    if (isHeld(tx)) LOCK.remove(tx, stackKey(stack));
  });
}
