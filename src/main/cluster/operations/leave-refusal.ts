/** Why a manager does not leave just like that, and what to do instead. */
export type Membership = {
  /** What users call this node. */
  readonly name: string;
  /** Members of the group, this one included. */
  readonly members: number;
  /** Whether the others keep their quorum. */
  readonly allowed: boolean;
  /** Who is not reached, as `: managers not reached: …`; empty for nobody. */
  readonly missing: string;
};

export function leaveRefusal({ name, members, allowed, missing }: Membership): string {
  if (members <= 1) {
    return (
      'this node is the last manager: if it leaves, the cluster and ' +
      'all of its state are lost. Use --force to leave anyway'
    );
  }
  if (allowed) {
    return (
      `this node is a manager: demote it first with "skein node demote ${name}", ` +
      'or use --force to demote it and leave'
    );
  }
  return (
    `this node is a manager, and without it the other ${members - 1} would lose quorum${missing}. ` +
    'Start those managers first. With --force it leaves anyway, and the cluster accepts ' +
    'no changes until it is recovered with --force-new-cluster'
  );
}
