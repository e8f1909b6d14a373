/** Errors of the managers' HTTP listener: a status and `{"code": ..., "message": ...}`. */
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import { ApiError, asApiError } from '../docker/errors.ts';

export type Failure = {
  readonly status: number;
  /** The name of a gRPC status, such as `NOT_FOUND`. */
  readonly code: string;
  readonly message: string;
};

/** The usual mapping of gRPC's codes. Every other code is 500. */
const STATUSES: readonly (readonly [Code, number])[] = [
  [Code.INVALID_ARGUMENT, 400],
  [Code.FAILED_PRECONDITION, 400],
  [Code.OUT_OF_RANGE, 400],
  [Code.UNAUTHENTICATED, 401],
  [Code.PERMISSION_DENIED, 403],
  [Code.NOT_FOUND, 404],
  [Code.ALREADY_EXISTS, 409],
  [Code.ABORTED, 409],
  [Code.RESOURCE_EXHAUSTED, 429],
  [Code.INTERNAL, 500],
  [Code.UNIMPLEMENTED, 501],
  [Code.UNAVAILABLE, 503],
  [Code.DEADLINE_EXCEEDED, 504],
];

const nameOf = (code: Code): string =>
  Object.entries(Code).find(([, value]) => value === code)?.[0] ?? 'UNKNOWN';

/** Undefined for an error that no handler throws on purpose. */
export function failureOf(error: unknown): Failure | undefined {
  if (error instanceof RpcError) {
    const status = STATUSES.find(([code]) => code === error.code)?.[1] ?? 500;
    return { status, code: nameOf(error.code), message: error.message };
  }
  const known = asApiError(error);
  if (known === undefined) return undefined;
  const code = STATUSES.find(([, status]) => status === known.status)?.[0];
  return {
    status: known.status,
    code: nameOf(code ?? Code.INVALID_ARGUMENT),
    message: known.message,
  };
}

/** Any other error is a defect: it goes to `onError`, and the client learns nothing of it. */
export function reportedFailure(error: unknown, onError: (error: unknown) => void): Failure {
  const failure = failureOf(error);
  if (failure !== undefined) return failure;
  onError(error);
  return {
    status: 500,
    code: 'INTERNAL',
    message: "cannot answer the request; see the manager's log",
  };
}

export const badRequest = (message: string): ApiError => new ApiError(400, message);
