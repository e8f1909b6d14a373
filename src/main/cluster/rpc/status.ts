/**
 * Converts errors to gRPC statuses.
 *
 * A handler throws an `RpcError` when it knows the code. Other components throw errors whose `code`
 * is a key of `ERROR_CODES`. Anything else becomes Unknown with its message, like a plain Go error.
 */
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import type { StoreErrorCode } from '../store/transaction.ts';
import { CallEnded } from './live-calls.ts';

/**
 * Statuses by error `code`. SwarmKit returns the store's errors as Unknown with their text, and
 * clients match on that. A handler can throw a more specific `RpcError`.
 */
const ERROR_CODES: Readonly<Record<string, Code>> = {
  EXISTS: Code.UNKNOWN,
  NOT_EXIST: Code.UNKNOWN,
  NAME_CONFLICT: Code.UNKNOWN,
  OUT_OF_SEQUENCE: Code.UNKNOWN,
  KIND_UNREGISTERED: Code.UNKNOWN,
  EXTENSION_IMMUTABLE: Code.UNKNOWN,
  EXTENSION_IN_USE: Code.UNKNOWN,
  TOO_LARGE: Code.UNKNOWN,
  LEADERSHIP_LOST: Code.UNKNOWN,
  NOT_LEADER: Code.UNKNOWN,
  OUT_OF_BOUNDS: Code.OUT_OF_RANGE,
} satisfies Record<StoreErrorCode, Code>;

/** Longer texts are truncated, because they are sent percent-encoded in a size-limited header. */
const TEXT_LENGTH_MAX = 4096;

function clean(text: string): string {
  const whole = text.length <= TEXT_LENGTH_MAX;
  return (whole ? text : `${text.slice(0, TEXT_LENGTH_MAX - 1)}…`).toWellFormed();
}

/** Node's own functions wrap the reason of a call's signal in an `AbortError`. */
const isCancellation = (error: unknown): boolean =>
  error instanceof CallEnded || (error instanceof Error && error.cause instanceof CallEnded);

/** The status for `error`. Never throws, and the text is always well-formed Unicode. */
export function statusOf(error: unknown): Status {
  if (error instanceof RpcError) {
    return { code: error.code, text: clean(error.message), expected: true };
  }
  const text = clean(error instanceof Error ? error.message : String(error));
  const name = error instanceof Error && 'code' in error ? error.code : undefined;
  const code = typeof name === 'string' ? ERROR_CODES[name] : undefined;
  return {
    code: code ?? Code.UNKNOWN,
    text,
    expected: code !== undefined || isCancellation(error),
  };
}

/** A status to send; `expected` is false for errors that should be logged. */
export type Status = { readonly code: Code; readonly text: string; readonly expected: boolean };
