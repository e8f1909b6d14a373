/** How many calls of each costly kind a manager serves at a time. */
export const CALL_POOLS = {
  watch: 256,
  events: 256,
  history: 32,
  problems: 256,
  logSearches: 64,
  usageHistory: 32,
  uploads: 32,
  pulls: 64,
} as const;
