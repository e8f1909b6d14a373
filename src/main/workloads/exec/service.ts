/** The `TaskAccess` service. Every manager answers it from its own store and links, without the leader. */
import {
  allowsAccess,
  type EncodedAccess,
  type EncodedCall,
  EXEC_LABEL,
} from '../../../shared/model/tasks/task-access.ts';
import { Code, hasCode, RpcError } from '../../../shared/rpc/errors.ts';
import { type Duplex, Encoded, type ServiceClient } from '../../../shared/rpc/service.ts';
import type { AccessRequest, AccessResponse } from '../../../shared/wire/gen/access.ts';
import { NodeStatusState, TaskState } from '../../../shared/wire/gen/types.ts';
import { nodeName } from '../../cluster/link/no-link.ts';
import type { NodeLinks } from '../../cluster/link/node-links.ts';
import { implement, type Implementation } from '../../cluster/rpc/service.ts';
import type { Store } from '../../cluster/store/transaction.ts';
import { accessHandlers } from './handlers.ts';
import { isRun } from '../../../shared/model/services/runs.ts';

/** Longer than a node's longest delay between dials: this manager may have just started. */
const LINK_WAIT_MS = 10_000;

export type TaskAccessOptions = {
  readonly store: Pick<Store, 'view'>;
  readonly links: NodeLinks;
  /** Whether a node with a manager's certificate has been demoted or removed. */
  readonly hasLostAccess: (nodeId: string) => boolean;
  /** For the manager's own node, whose link would only encrypt the data and decrypt it again. */
  readonly directAccess: (nodeId: string) => EncodedAccess | undefined;
};

type Target = { readonly nodeId: string; readonly name: string; readonly isDown: boolean };

function targetOf({ store }: TaskAccessOptions, { kind, start: { taskId } }: EncodedCall): Target {
  return store.view((view) => {
    const task = view.tasks.get(taskId);
    if (task === undefined) throw new RpcError(Code.NOT_FOUND, `task ${taskId} not found`);
    const service = view.services.get(task.serviceId);
    const { name, labels } = service?.spec.annotations ?? task.shared().serviceAnnotations;
    if (!allowsAccess(labels)) {
      const text = `service ${name} forbids exec, cp and port-forward (x-skein.exec, label ${EXEC_LABEL})`;
      throw new RpcError(Code.PERMISSION_DENIED, text);
    }
    if (kind === 'Attach' && !isRun(task.shared().serviceAnnotations)) {
      throw new RpcError(Code.FAILED_PRECONDITION, `task ${taskId} is not a one-off command`);
    }
    // A task that waits for its first health check is still starting.
    if (task.state !== TaskState.RUNNING && task.state !== TaskState.STARTING) {
      throw new RpcError(Code.NOT_FOUND, `task ${taskId} is not running`);
    }
    const { nodeId } = task;
    const node = view.nodes.get(nodeId);
    const isDown = node === undefined || node.status.state === NodeStatusState.DOWN;
    return { nodeId, name: nodeName(nodeId, node), isDown };
  });
}

async function clientFor(
  links: NodeLinks,
  { nodeId, isDown }: Target,
  signal: AbortSignal,
): Promise<ServiceClient<'NodeAccess'>> {
  try {
    return links.client(nodeId, 'NodeAccess');
  } catch (error) {
    if (isDown || !hasCode(error, Code.UNAVAILABLE)) throw error;
  }
  const { promise, resolve } = Promise.withResolvers<void>();
  const timer = setTimeout(resolve, LINK_WAIT_MS);
  const unwatch = links.watch(() => links.get(nodeId) && resolve());
  signal.addEventListener('abort', () => resolve(), { once: true });
  await promise;
  clearTimeout(timer);
  unwatch();
  return links.client(nodeId, 'NodeAccess');
}

async function* passOn(options: TaskAccessOptions, call: EncodedCall): AsyncGenerator<Uint8Array> {
  const target = targetOf(options, call);
  const client = await clientFor(options.links, target, call.signal);
  if (call.start.checkOnly) return;
  const direct = options.directAccess(target.nodeId);
  let badInput: unknown;
  try {
    if (direct !== undefined) return yield* direct(call);
    const stream = client[call.kind]({ signal: call.signal });
    sendInput(call, stream).catch((error: unknown) => {
      badInput = error;
      stream.cancel();
    });
    yield* stream.encodedResponses;
  } catch (error) {
    if (badInput !== undefined || !(error instanceof RpcError)) throw badInput ?? error;
    throw new RpcError(error.code, `node ${target.name}: ${error.message}`, { cause: error });
  }
}

/** Rejects only for a failure of the input. If the node ends the call, its responses have the reason. */
async function sendInput(
  { start, input }: EncodedCall,
  stream: Duplex<AccessRequest, AccessResponse>,
): Promise<void> {
  const send = (request: Partial<AccessRequest> | Encoded): Promise<boolean> =>
    stream.write(request).then(
      () => true,
      () => false,
    );
  if (!(await send({ start }))) return;
  for await (const bytes of input) if (!(await send(new Encoded(bytes)))) return;
  stream.end();
}

export const taskAccess = (options: TaskAccessOptions): Implementation =>
  implement(
    'TaskAccess',
    accessHandlers((call, { nodeId, local }) => {
      if (local || !options.hasLostAccess(nodeId)) return passOn(options, call);
      throw new RpcError(Code.PERMISSION_DENIED, `node ${nodeId} is no longer a manager`);
    }),
  );
