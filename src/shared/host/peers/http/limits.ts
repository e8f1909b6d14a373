/** Limits on the connections to tasks. */
export const TASK_HTTP = {
  connectMs: 1000,
  /** Below the keep-alive time of common servers, so that none closes a connection while a request is on its way. */
  idleMs: 1000,
  h2cIdleMs: 60_000,
  headerBytes: 32 << 10,
} as const;
