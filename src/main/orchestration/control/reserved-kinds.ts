/** Skein's own records are resources, which clients may read but not write (VAPI12). */
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import { isReservedKind } from '../../cluster/store/record-kind.ts';

/** @param name a kind, or the name of an extension or a resource @throws RpcError PermissionDenied */
export function refuseReserved(verb: string, what: 'resource' | 'extension', name: string): void {
  if (!isReservedKind(name)) return;
  throw new RpcError(
    Code.PERMISSION_DENIED,
    `cannot ${verb} ${what}: ${name} is reserved for Skein's own records, as is every name that begins with com.skein.`,
  );
}
