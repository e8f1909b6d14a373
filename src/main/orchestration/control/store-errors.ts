/** Replaces errors of the store with the errors that a call documents. */
import type { RpcError } from '../../../shared/rpc/errors.ts';
import { StoreError, type StoreErrorCode } from '../../cluster/store/transaction.ts';

/** Runs a store write, replacing the listed store errors with the call's own. */
export function inWords<T>(
  words: Readonly<Partial<Record<StoreErrorCode, () => RpcError>>>,
  fn: () => T,
): T {
  try {
    return fn();
  } catch (error) {
    const mapped = error instanceof StoreError ? words[error.code]?.() : undefined;
    throw mapped ?? error;
  }
}
