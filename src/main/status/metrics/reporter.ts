/** Which manager adds the cluster's series to its own, so that scraping all managers counts them once. */

export type Candidate = {
  readonly raftId: bigint;
  /** A Docker Engine serves no metrics. */
  readonly isEngine: boolean;
  readonly isUp: boolean;
};

/** The leader, or else the first manager that is up. `leader` is 0 when none is known. */
export function isReporter(self: bigint, leader: bigint, members: readonly Candidate[]): boolean {
  const able = members.filter(({ isEngine }) => !isEngine);
  if (able.some(({ raftId }) => raftId === leader)) return leader === self;
  return able.every(({ raftId, isUp }) => raftId >= self || !isUp);
}
