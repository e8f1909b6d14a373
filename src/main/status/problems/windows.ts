/** The time windows that sources share. A new source uses these, and adds none of its own. */

/** How long a state that normally passes by itself may last before it is listed. */
export const GRACE_MS = 60_000;

/** How long a past event counts as recent. */
export const RECENT_MS = 3_600_000;
