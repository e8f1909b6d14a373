/**
 * A restored cluster has the identity and the targets of the original, which may still run. It does not write
 * to those targets until a user says so. From then on, the original does not.
 */
import { failedPrecondition } from '../../../../shared/rpc/refusals.ts';
import type { Env } from '../../../../shared/kit/env.ts';
import { millisOf, secondText } from '../../../../shared/model/time.ts';
import type { Snapshot } from '../../../../shared/restic/repository.ts';
import {
  type BackupClaim,
  BackupClaims,
  BackupHold,
  BackupWriter,
} from '../../../../shared/wire/gen/backups.ts';
import type { Init } from '../../../../shared/wire/runtime.ts';
import { SecretKind } from '../../../cluster/store/secret-kind.ts';
import type { Transaction } from '../../../cluster/store/transaction.ts';
import type { View } from '../../../cluster/store/view.ts';
import {
  CLUSTER_TAG,
  hasClaimed,
  isInHistory,
  lastWriter,
  nextNumber,
  ORIGINAL,
  WRITER_TAG,
} from './core/claims.ts';
import { allTargets, existingTarget, type Target } from './stored.ts';

const NAME_PREFIX = 'com.skein.backup-hold/';
const WRITER_NAME = 'com.skein.backup-writer/';
export const holds = new SecretKind(NAME_PREFIX, BackupHold);
const writers = new SecretKind(WRITER_NAME, BackupWriter);
/** By target ID. */
const knownClaims = new SecretKind('com.skein.backup-claims/', BackupClaims);

type Named = Pick<Target, 'target'>;

export const READ_ONLY_CAUSE =
  'this cluster was restored from a backup, and the original may still use the target. ' +
  'If the original is gone, run "skein backup resume"';

/** An internal secret with a new name, because `cluster restore` writes it without seeing the restored objects. */
export const holdBackups = (tx: Transaction, id: string, held: Init<BackupHold> = {}): void =>
  tx.secrets.create(holds.secretOf(id, BackupHold.create({ ...held, stopsHeartbeats: true }), id));

export const isHeld = (view: View): boolean => holds.all(view).length > 0;

/** A test of a restore must not hide the death of production from its monitor (ALR17). */
export const areHeartbeatsHeld = (view: View): boolean =>
  holds.all(view).some(({ stopsHeartbeats }) => stopsHeartbeats);

/** The token may have been removed after the backup (TOK90). */
export const isTokenHeld = (view: View, id: string): boolean =>
  holds.all(view).some(({ tokenIds }) => tokenIds.includes(id));

const isHeldIn = (view: View, { target }: Named): boolean =>
  holds.all(view).some(({ ownTargetIds }) => !ownTargetIds.includes(target.id));

/** A writer exists since its `cluster restore`. Older holds came with the restored state. */
export function writerOf(view: View): BackupWriter {
  const held = view.secrets
    .byNamePrefix(NAME_PREFIX)
    .map(({ id, meta }) => ({ id, sinceMs: Math.floor(millisOf(meta.createdAt)) }))
    .toSorted((a, b) => a.sinceMs - b.sinceMs);
  return held.at(-1) ?? writers.get(view) ?? { id: ORIGINAL, sinceMs: 0 };
}

export const writerTags = (view: View, clusterId: string): string[] => [
  CLUSTER_TAG + clusterId,
  WRITER_TAG + writerOf(view).id,
];

export const claimsOf = (view: View, { target }: Named): readonly BackupClaim[] =>
  knownClaims.get(view, target.id)?.claims ?? [];

export const putClaims = (
  tx: Transaction,
  env: Env,
  { target }: Named,
  claims: BackupClaim[],
): void => knownClaims.put(tx, env.newId, { claims }, target.id);

/** The claim with the time of `cluster restore`, if the target lacks it. It ends the predecessor's part of the history (BAK71). */
export function missingClaims(view: View, target: Named): BackupClaim[] {
  const claims = claimsOf(view, target);
  const { id, sinceMs } = writerOf(view);
  const isExempt = isHeld(view) && !isHeldIn(view, target);
  if (isExempt || hasClaimed(claims, id)) return [];
  return [{ number: nextNumber(claims), timeMs: sinceMs, writerId: id }];
}

export function isOwnSnapshot(view: View, target: Named, snapshot: Snapshot): boolean {
  const claims = [...claimsOf(view, target), ...missingClaims(view, target)];
  const { id } = writerOf(view);
  return isInHistory(claims, snapshot, hasClaimed(claims, id) ? id : undefined);
}

/** The own target of a held cluster may name the writer that came with the restored state. */
export const hasLastClaim = (view: View, target: Named): boolean =>
  [writerOf(view).id, writers.get(view)?.id].includes(lastWriter(claimsOf(view, target)));

export function whyReadOnly(view: View, target: Named): string | undefined {
  if (isHeldIn(view, target)) return READ_ONLY_CAUSE;
  const claims = claimsOf(view, target);
  const last = claims.at(-1);
  const { id } = writerOf(view);
  if (last === undefined || hasLastClaim(view, target)) return undefined;
  const resumedMs = millisOf(view.secrets.byName(WRITER_NAME)?.meta.updatedAt);
  // This cluster was resumed later, and has yet to add its claim.
  if (!hasClaimed(claims, id) && resumedMs > last.timeMs) return undefined;
  return (
    `another copy of this cluster took over its backups at ${secondText(last.timeMs)}. ` +
    'If that copy is in use, shut this one down. Otherwise take the backups back with "skein backup resume"'
  );
}

export const isReadOnly = (view: View, target: Named): boolean =>
  whyReadOnly(view, target) !== undefined;

export const readOnlyTargets = (view: View): string[] =>
  allTargets(view)
    .filter((each) => isReadOnly(view, each))
    .map(({ target }) => target.name)
    .toSorted();

/** For a target that this cluster has initialized, so that it has no backups of the original. */
export function exemptTarget(tx: Transaction, targetId: string): void {
  for (const { id, ...hold } of holds.entries(tx)) {
    holds.write(tx, id, { ...hold, ownTargetIds: [...hold.ownTargetIds, targetId] }, id);
  }
}

/** Ends the hold, and stores the writer. The default is for `cluster restore`, which makes a new one. */
export function resumeBackups(
  tx: Transaction,
  env: Env,
  writer: BackupWriter = { id: env.newId(), sinceMs: Math.floor(env.nowMs()) },
): void {
  for (const { id } of holds.entries(tx)) tx.secrets.remove(id);
  writers.put(tx, env.newId, writer);
}

/** Every write to a target gets it here. @throws RpcError if it does not exist or is read-only */
export function writableTarget(view: View, name: string): Target {
  const target = existingTarget(view, name);
  const cause = whyReadOnly(view, target);
  if (cause === undefined) return target;
  throw failedPrecondition(`backup target ${target.target.name} is read-only: ${cause}`);
}
