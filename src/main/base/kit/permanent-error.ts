/** A fatal error after which the manager must stay stopped, because starting it again would do harm. */
export class PermanentError extends Error {
  override readonly name = 'PermanentError';
}
