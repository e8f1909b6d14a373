/**
 * The control service: the clients' API, with one file per object kind. Reads use the committed
 * state. Writes are decided on the head in one transaction, and respond after its commit.
 */
import type { Handlers } from '../../cluster/rpc/service.ts';
import { clusterHandlers } from './clusters.ts';
import { configHandlers } from './configs.ts';
import type { ControlContext } from './context.ts';
import { extensionHandlers } from './extensions.ts';
import { networkHandlers } from './networks.ts';
import { nodeHandlers } from './nodes.ts';
import { resourceHandlers } from './resources.ts';
import { secretHandlers } from './secrets.ts';
import { serviceStatusHandlers } from './service-statuses.ts';
import { serviceHandlers } from './services.ts';
import { taskHandlers } from './tasks.ts';
import { volumeHandlers } from './volumes.ts';

/** The handlers of all 43 calls, ready for `implement('Control', …)`. */
export function controlHandlers(context: ControlContext): Handlers<'Control'> {
  return {
    ...clusterHandlers(context),
    ...configHandlers(context),
    ...extensionHandlers(context),
    ...networkHandlers(context),
    ...nodeHandlers(context),
    ...resourceHandlers(context),
    ...secretHandlers(context),
    ...serviceHandlers(context),
    ...serviceStatusHandlers(context),
    ...taskHandlers(context),
    ...volumeHandlers(context),
  };
}
