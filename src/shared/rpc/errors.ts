/** gRPC status codes, and the error with which every call fails. */

export const Code = {
  OK: 0,
  CANCELLED: 1,
  UNKNOWN: 2,
  INVALID_ARGUMENT: 3,
  DEADLINE_EXCEEDED: 4,
  NOT_FOUND: 5,
  ALREADY_EXISTS: 6,
  PERMISSION_DENIED: 7,
  RESOURCE_EXHAUSTED: 8,
  FAILED_PRECONDITION: 9,
  ABORTED: 10,
  OUT_OF_RANGE: 11,
  UNIMPLEMENTED: 12,
  INTERNAL: 13,
  UNAVAILABLE: 14,
  DATA_LOSS: 15,
  UNAUTHENTICATED: 16,
} as const;
export type Code = (typeof Code)[keyof typeof Code];

/** Go's names of the codes, as they appear in messages that quote another status. */
const GO_NAMES: Readonly<Record<Code, string>> = {
  0: 'OK',
  1: 'Canceled',
  2: 'Unknown',
  3: 'InvalidArgument',
  4: 'DeadlineExceeded',
  5: 'NotFound',
  6: 'AlreadyExists',
  7: 'PermissionDenied',
  8: 'ResourceExhausted',
  9: 'FailedPrecondition',
  10: 'Aborted',
  11: 'OutOfRange',
  12: 'Unimplemented',
  13: 'Internal',
  14: 'Unavailable',
  15: 'DataLoss',
  16: 'Unauthenticated',
};

/** An error with a gRPC status. */
export class RpcError extends Error {
  override readonly name = 'RpcError';
  readonly code: Code;

  constructor(code: Code, text: string, options?: ErrorOptions) {
    super(text, options);
    this.code = code;
  }

  /** The status as a Go peer prints it when it wraps one error in another. */
  get goText(): string {
    return `rpc error: code = ${GO_NAMES[this.code]} desc = ${this.message}`;
  }
}

/** This process got no connection. A manager that relays such an error sends a plain status instead. */
export class DialError extends RpcError {
  /** One for each address that was tried. */
  readonly failures: readonly { readonly place: string; readonly reason: string }[];
  readonly lines: readonly string[];

  constructor(failures: DialError['failures'], cause?: unknown) {
    const lines = failures.map(({ place, reason }) => `cannot connect to ${place}: ${reason}`);
    super(Code.UNAVAILABLE, lines.join('; '), { cause });
    this.failures = failures;
    this.lines = lines;
  }
}

/** The object was changed since it was read. SwarmKit's managers report that only by this text. */
export const isOutOfSequence = (error: unknown): boolean =>
  error instanceof RpcError && error.message.includes('update out of sequence');

/** Repeats `update`, which reads an object and writes it, if the leader or another client wrote it in between. */
export async function retryingConflicts<T>(update: (attempt: number) => Promise<T>): Promise<T> {
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await update(attempt);
    } catch (error) {
      if (!isOutOfSequence(error) || attempt === 10) throw error;
    }
  }
}

/** True when `error` is a status with this code. */
export function hasCode(error: unknown, code: Code): error is RpcError {
  return error instanceof RpcError && error.code === code;
}

const isCode = (code: number): code is Code => code in GO_NAMES;

/** Converts a received status to an error. An unknown number becomes the code Unknown. */
export function rpcError(code: number, text: string): RpcError {
  return new RpcError(isCode(code) ? code : Code.UNKNOWN, text);
}

/** The response, or undefined when the server fails the call with `code`. */
export async function unless<T>(code: Code, call: Promise<T>): Promise<T | undefined> {
  try {
    return await call;
  } catch (error) {
    if (hasCode(error, code)) return undefined;
    throw error;
  }
}
