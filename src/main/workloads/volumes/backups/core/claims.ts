/**
 * A cluster and its restored copies have one cluster ID, and so the same repositories. Each has its own writer ID, and
 * the last claim in a target says which of them may write there (BAK70).
 */
import type { BackupClaim } from '../../../../../shared/wire/gen/backups.ts';

/** The writer ID of a cluster that was never restored. It needs no claim. */
export const ORIGINAL = 'original';
export const WRITER_TAG = 'writer=';
export const CLUSTER_TAG = 'cluster=';
/** On a saved state: the ID of another one that its cluster had no record of saving (BAK81). */
export const UNKNOWN_TAG = 'unknown=';

export const claimName = ({ number, timeMs, writerId }: BackupClaim): string =>
  `${number}-${timeMs}-${writerId}`;

/** The oldest first. Clusters that claim at the same moment agree on the order. */
export const parseClaims = (names: readonly string[]): BackupClaim[] =>
  [...new Set(names)]
    .toSorted()
    .flatMap((name) => {
      const [, number, time, writerId] = /^(\d{1,9})-(\d{1,14})-(\w{1,64})$/.exec(name) ?? [];
      return writerId ? [{ number: Number(number), timeMs: Number(time), writerId }] : [];
    })
    .toSorted((a, b) => a.number - b.number);

export const lastWriter = (claims: readonly BackupClaim[]): string =>
  claims.at(-1)?.writerId ?? ORIGINAL;

export const nextNumber = (claims: readonly BackupClaim[]): number =>
  (claims.at(-1)?.number ?? 0) + 1;

export const hasClaimed = (claims: readonly BackupClaim[], id: string): boolean =>
  id === ORIGINAL || claims.some(({ writerId }) => writerId === id);

/** A writer's history has its own snapshots, and the history of the writer that it replaced up to its first claim (BAK71). */
export function isInHistory(
  claims: readonly BackupClaim[],
  snapshot: { readonly tags: readonly string[]; readonly timeMs: number },
  writerId = lastWriter(claims),
): boolean {
  const tag = snapshot.tags.find((each) => each.startsWith(WRITER_TAG));
  const author = tag?.slice(WRITER_TAG.length) ?? ORIGINAL;
  // The loss of a claim must not hide the newest backups.
  if (!hasClaimed(claims, author)) return true;
  for (let id = writerId; id !== author;) {
    const index = claims.findIndex((claim) => claim.writerId === id);
    if (id === ORIGINAL || snapshot.timeMs > (claims[index]?.timeMs ?? 0)) return false;
    id = lastWriter(claims.slice(0, index));
  }
  return true;
}
