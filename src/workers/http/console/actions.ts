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
import type { Action, ActionCheck } from '../../../shared/console/protocol.ts';
import type { ConsoleRequest } from '../api/handler.ts';
import {
  checkChange,
  textsOf,
  warningsAmong,
  warningText,
} from '../../../shared/client/consequences/check.ts';
import type { CheckOptions } from '../../../shared/client/service-writes.ts';
import { ClientError } from '../../../shared/client/errors.ts';

type Request = Pick<ConsoleRequest, 'cluster'>;

const VERBS = {
  restart: restartService,
  stop: stopService,
  start: startService,
  rollback: rollbackService,
  drain: drainNode,
  activate: activateNode,
} as const;

const targetOf = (
  { cluster: { control } }: Request,
  action: Action,
): Promise<{ readonly id: string }> =>
  'node' in action ? findNode(control, action.node) : findService(control, action.service);

async function checkOn({ cluster }: Request, action: Action, id: string): Promise<ActionCheck> {
  if (action.verb === 'activate') return { warnings: [], refusals: [] };
  const found = await checkChange(
    cluster,
    'node' in action ? { drain: { nodeId: id } } : { actions: [{ ...action, service: id }] },
  );
  return {
    warnings: warningsAmong(found).map(warningText),
    refusals: textsOf(found, 'refusal'),
  };
}

/** What the action would do to data, for its dialog. */
export const checkAction = async (request: Request, action: Action): Promise<ActionCheck> =>
  checkOn(request, action, (await targetOf(request, action)).id);

/** @throws ClientError `refused` where the CLI refuses */
export async function act(request: Request, action: Action): Promise<ActionCheck> {
  const { id } = await targetOf(request, action);
  const check = await checkOn(request, action, id);
  if (check.refusals.length > 0) throw new ClientError('refused', check.refusals);
  // The user has confirmed the dialog that shows this check.
  const options: CheckOptions = { acceptsDangers: true };
  if (action.verb === 'scale') await scaleService(request.cluster, id, action.replicas, options);
  else await VERBS[action.verb](request.cluster, id, options);
  return check;
}
