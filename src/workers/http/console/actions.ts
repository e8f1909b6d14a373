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
import { beginChange } from '../../../shared/client/rollout/change.ts';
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

const TIMEOUT_MS = 600_000;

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

/**
 * Resolves when the change is stored. The result then waits for the verdict on a service, as the command does.
 *
 * @throws ClientError `refused` where the CLI refuses
 */
export async function act(
  request: Request,
  action: Action,
): Promise<(signal: AbortSignal) => Promise<void>> {
  const { cluster } = request;
  const { id } = await targetOf(request, action);
  const { refusals } = await checkOn(request, action, id);
  if (refusals.length > 0) throw new ClientError('refused', refusals);
  // The user has confirmed the dialog that shows this check.
  const options: CheckOptions = { acceptsDangers: true };
  if ('node' in action || action.verb === 'stop') {
    await VERBS[action.verb](cluster, id, options);
    return () => Promise.resolve();
  }
  const store = async () => {
    const { service } = await (action.verb === 'scale'
      ? scaleService(cluster, id, action.replicas, options)
      : VERBS[action.verb](cluster, id, options));
    return [service];
  };
  const wait = await beginChange(cluster, { verb: action.verb, serviceIds: [id], store });
  return (signal) => wait({ signal, timeoutMs: TIMEOUT_MS });
}
