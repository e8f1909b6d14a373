/**
 * Keeps the leader's feeds from nodes that are too old (UPG12). Such a node could misread them without any error: it might
 * serve a protected route without its password, or make a copy that counts as verified.
 *
 * Its session and its volume leases are not refused, because the leader would then replace its tasks.
 */
import { isTooOld, tooOldText } from '../../../shared/model/nodes/node-version.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import type { AnyHandler, Implementation } from '../rpc/service.ts';

/** A node opens its feeds after the leader has stored its description, so `versionOf` is up to date. */
export function refusingOldNodes(
  { service, methods }: Implementation,
  versionOf: (nodeId: string) => string | undefined,
): Implementation {
  const guarded =
    (handler: AnyHandler): AnyHandler =>
    (request, caller, sink) => {
      const version = versionOf(caller.nodeId);
      // Unimplemented would tell the node that a Docker Engine leads.
      if (isTooOld(version))
        throw new RpcError(Code.FAILED_PRECONDITION, `this node runs ${tooOldText(version)}`);
      return handler(request, caller, sink);
    };
  return {
    service,
    methods: methods.map(({ method, handler }) => ({
      method,
      handler: method.responseStream ? guarded(handler) : handler,
    })),
  };
}
