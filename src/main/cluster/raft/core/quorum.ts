/** Quorum arithmetic for commit indexes and votes. */

/** `pending` while the missing votes can still decide the election. */
export type VoteResult = 'pending' | 'won' | 'lost';

/** The smallest number of voters that is more than half. */
export function majority(voterCount: number): number {
  return Math.floor(voterCount / 2) + 1;
}

/**
 * The highest index that a majority of `voters` has reached (raft paper section 5.3); 0 if there
 * are no voters.
 */
export function committedIndex(
  voters: readonly bigint[],
  reached: (voter: bigint) => number,
): number {
  const indexes = voters.map(reached).toSorted((a, b) => b - a);
  return indexes[majority(voters.length) - 1] ?? 0;
}

/** The result of the votes received so far. Only `voters` count. */
export function voteResult(
  voters: readonly bigint[],
  answer: (voter: bigint) => boolean | undefined,
): VoteResult {
  const needed = majority(voters.length);
  let granted = 0;
  let rejected = 0;
  for (const voter of voters) {
    const granting = answer(voter);
    if (granting === true) granted += 1;
    if (granting === false) rejected += 1;
  }
  if (granted >= needed) return 'won';
  return voters.length - rejected < needed ? 'lost' : 'pending';
}
