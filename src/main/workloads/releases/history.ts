/** A stack's releases as clients see them, with the fields that follow from the rest of the store. */
import { secretPrefixOf } from '../../../shared/stack/labels.ts';
import type { Release } from '../../../shared/wire/gen/releases.ts';
import type { View } from '../../cluster/store/view.ts';
import { hasSwitched } from './checks.ts';
import { liveLock } from './locks.ts';
import { digestsOf } from './snapshot.ts';
import { checkOf, releasesOf } from './stored.ts';

/** An expired release keeps its record, which tells rollbacks and backups when its jobs ran. */
function hasExpired(view: View, { stack, payloads }: Release): boolean {
  const prefix = secretPrefixOf(stack);
  return payloads.some(
    ({ id, name }) => name.startsWith(prefix) && view.secrets.get(id) === undefined,
  );
}

/** The newest first. */
export function historyOf(view: View, stack: string, nowMs: number): Release[] {
  const all = releasesOf(view, stack);
  if (all.length === 0) return [];
  const now = digestsOf(view, stack);
  const running =
    all.find(({ digest }) => digest === now.digest) ??
    all.find(({ unscaledDigest }) => unscaledDigest === now.unscaledDigest);
  const held = liveLock(view, stack, nowMs)?.lockId;
  return all.map(({ release, lockId, digest, blameless }) => {
    const open = checkOf(view, release);
    const checking = open !== undefined && hasSwitched(view, open);
    const isLeft = release.outcome === 'deploying' && lockId !== held && !checking;
    const outcome = isLeft ? 'interrupted' : release.outcome;
    const current = digest === running?.digest;
    const expired = hasExpired(view, release);
    return { ...release, outcome, checking, blameless, current, expired };
  });
}
