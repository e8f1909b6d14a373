/** The states in a `ServiceCondition`. docs/reference/problem-codes.md explains each. */

export const SERVICE_STATES = [
  /** All wanted tasks serve, and every endpoint answers. */
  'serving',
  /** It has a cause, but still serves in part. */
  'degraded',
  /** It has a cause, and no task serves or every endpoint fails. */
  'down',
  /** It is starting, scaling or being updated, and nothing is wrong so far. */
  'changing',
  /** It is not meant to run now: stopped, completed, or between scheduled runs. */
  'idle',
  /** Nothing is known to be wrong, but an endpoint is unchecked, or the manager has no leader. */
  'unknown',
] as const;

export type ServiceState = (typeof SERVICE_STATES)[number];

export const ENDPOINT_STATES = ['answers', 'fails', 'unchecked'] as const;

export type EndpointState = (typeof ENDPOINT_STATES)[number];
