/** The advice in errors about a raft log that cannot be used. */

export const REMEDY =
  'restore the state directory from a copy, restore a backup into a new directory ' +
  '(skein cluster restore), or, if other managers are running, join them with a new state directory';

/** For a manager that is known to be one of several. A copy would lack votes and entries that the others rely on. */
export const JOIN_AGAIN =
  'remove this node on another manager (skein node demote, then skein node rm), ' +
  'and join again with a new state directory';
