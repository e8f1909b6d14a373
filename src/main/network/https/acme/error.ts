/** A failure of an ACME request. The message is shown to users. */
export class AcmeError extends Error {
  override readonly name = 'AcmeError';
  /** The last part of the problem's URN, such as `badNonce`; empty if the server sent none. */
  readonly type: string;
  /** The HTTP status; 0 without a response. */
  readonly status: number;
  /** How long a rate limit lasts; 0 for other errors. */
  readonly retryAfterMs: number;

  constructor(message: string, { type = '', status = 0, retryAfterMs = 0 } = {}) {
    super(message);
    this.type = type;
    this.status = status;
    this.retryAfterMs = retryAfterMs;
  }
}
