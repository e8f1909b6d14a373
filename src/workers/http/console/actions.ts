/** The console's actions on services and nodes. */
import { findNode, findService } from '../../../shared/client/lookup.ts';
import {
  activateNode,
  drainNode,
  restartService,
  rollbackService,
  scaleService,
  startService,
  stopService,
} from '../../../shared/client/operator.ts';
import type { Action } from '../../../shared/console/protocol.ts';
import type { ConsoleRequest } from '../api/handler.ts';

const VERBS = {
  restart: restartService,
  stop: stopService,
  start: startService,
  rollback: rollbackService,
  drain: drainNode,
  activate: activateNode,
} as const;

export async function act({ cluster }: ConsoleRequest, action: Action): Promise<void> {
  const { id } = await ('node' in action
    ? findNode(cluster.control, action.node)
    : findService(cluster.control, action.service));
  if (action.verb === 'scale') await scaleService(cluster, id, action.replicas);
  else await VERBS[action.verb](cluster, id);
}
