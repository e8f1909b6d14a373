/** The `NodeAccess` service, which a node serves on its links. */
import { ACCESS_LIMITS, type EncodedAccess } from '../../../shared/model/tasks/task-access.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import { implement, type Implementation } from '../../cluster/rpc/service.ts';
import { accessHandlers } from './handlers.ts';

/** Limits the node's open calls, and gives their errors a status. */
export function limitedAccess(access: EncodedAccess): EncodedAccess {
  let open = 0;
  return async function* (call) {
    if (open >= ACCESS_LIMITS.callsPerNode) {
      const text = `it already has ${open} exec, cp and port-forward streams; close some first`;
      throw new RpcError(Code.RESOURCE_EXHAUSTED, text);
    }
    open += 1;
    try {
      yield* access(call);
    } catch (error) {
      if (error instanceof RpcError || !(error instanceof Error)) throw error;
      throw new RpcError(Code.FAILED_PRECONDITION, error.message, { cause: error });
    } finally {
      open -= 1;
    }
  };
}

/** @param access the result of `limitedAccess` */
export const nodeAccess = (access: EncodedAccess): Implementation =>
  implement('NodeAccess', accessHandlers(access));
