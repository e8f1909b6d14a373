/** The lock of a stack: a lease in the store, so that it outlasts a leader but not its client (RLS4). */
import { patternOf } from '../../../shared/model/previews.ts';
import { LOCK_ACTIONS, RELEASES } from '../../../shared/model/services/releases.ts';
import { millisOf, timestampOf } from '../../../shared/model/time.ts';
import { failedPrecondition, invalidArgument, required } from '../../../shared/rpc/refusals.ts';
import type {
  LockedStackRequest,
  LockedStackResponse,
  LockStackRequest,
  LockStackResponse,
  StoredStackLock,
} from '../../../shared/wire/gen/releases.ts';
import type { View } from '../../cluster/store/view.ts';
import { isPreview, requirePreview } from '../previews/stored.ts';
import type { ReleasesContext } from './context.ts';
import { tokenIdOf } from './replaced.ts';
import { CHECK, LOCK, releasesOf, stackKey } from './stored.ts';

const TEXT_LENGTH_MAX = 256;

/** A renewal in the future also counts as expired, or a clock that was set back would keep the stack locked. */
export function liveLock(view: View, stack: string, nowMs: number): StoredStackLock | undefined {
  const stored = LOCK.get(view, stackKey(stack));
  return stored && Math.abs(nowMs - millisOf(stored.renewedAt)) < RELEASES.lockMs
    ? stored
    : undefined;
}

/** The leader stores its own lock as expired, so that any command can take it. */
export const isLeaders = ({ renewedAt }: StoredStackLock): boolean => millisOf(renewedAt) === 0;

/** An expired lock stays valid until another client takes it. */
export function requireLock(view: View, { stack, lockId }: LockedStackRequest): StoredStackLock {
  const stored = LOCK.get(view, stackKey(stack));
  if (stored?.lockId === lockId) return stored;
  throw failedPrecondition(`another command has taken over the lock of stack ${stack}`);
}

/** A deploy that takes a preview for an ordinary stack would give it other files and variables (PRV5). */
function checkPreview(view: View, { stack, action }: LockStackRequest, named?: string): void {
  if (action !== 'removal') requirePreview(view, named);
  if (action !== 'deploy' || named === stack || !isPreview(view, stack)) return;
  throw failedPrecondition(
    `cannot deploy stack ${stack}: it is a preview. Deploy it with files that list ${patternOf(stack)} in x-skein.stacks, ` +
      `and a version of Skein that has previews, or remove it with "skein stack rm --volumes ${stack}"`,
  );
}

/** @param preview the one that the call names */
export function lock(
  { store, env, restoreHolding, failedDeploys }: ReleasesContext,
  request: LockStackRequest,
  preview?: string,
): Promise<LockStackResponse> {
  const { author, action, renew, force } = request;
  const stack = required(request.stack, 'the stack');
  const lockId = required(request.lockId, 'the lock ID');
  if (!LOCK_ACTIONS.some((each) => each === action)) {
    throw invalidArgument(`cannot lock the stack: invalid action; use ${LOCK_ACTIONS.join(', ')}`);
  }
  if ([stack, lockId, author].some(({ length }) => length > TEXT_LENGTH_MAX)) {
    throw invalidArgument(
      `cannot lock the stack: its name, the lock ID and the author are limited to ${TEXT_LENGTH_MAX} characters`,
    );
  }
  return store.update((tx) => {
    if (!renew) checkPreview(tx, request, preview);
    if (request.deployFailed && releasesOf(tx, stack).length > 0)
      failedDeploys?.set(stack, env.nowMs());
    const failedMs = failedDeploys?.get(stack);
    const deployFailedAt = failedMs === undefined ? undefined : timestampOf(failedMs);
    const stored = LOCK.get(tx, stackKey(stack));
    const isOwn = stored?.lockId === lockId;
    const isFree = force || liveLock(tx, stack, env.nowMs()) === undefined;
    if (!isOwn && (renew || !isFree))
      return { locked: false, holder: stored?.holder, deployFailedAt };
    const restore =
      isOwn || force || action === 'removal' ? undefined : restoreHolding?.(tx, stack);
    if (restore !== undefined) return { locked: false, holder: restore, deployFailedAt };
    // If this deploy fails too, it reports that. One that changes nothing makes no release.
    if (!isOwn && action === 'deploy') failedDeploys?.delete(stack);
    const renewedAt = timestampOf(env.nowMs());
    const holder = isOwn ? stored.holder : { author, action, since: renewedAt };
    const tokenId = isOwn || action === 'removal' ? undefined : tokenIdOf(tx, author);
    const newRight = tokenId === undefined ? undefined : { id: env.newId(), tokenId };
    const undoRight = isOwn ? stored.undoRight : newRight;
    LOCK.put(tx, env.newId, { lockId, holder, renewedAt, undoRight }, stackKey(stack));
    return { locked: true, holder, deployFailedAt };
  });
}

export const unlock = (
  { store, env }: ReleasesContext,
  { stack, lockId }: LockedStackRequest,
): Promise<LockedStackResponse> =>
  store.update((tx) => {
    const key = stackKey(stack);
    const stored = LOCK.get(tx, key);
    if (stored?.lockId !== lockId) return {};
    // The leader finishes an open check, and may have to undo the release for the token.
    if (stored.undoRight !== undefined && CHECK.get(tx, key)?.lockId === lockId)
      LOCK.put(tx, env.newId, { ...stored, lockId: env.newId(), renewedAt: timestampOf(0) }, key);
    else LOCK.remove(tx, key);
    return {};
  });
