/**
 * The `ResourceAllocator` service. Docker Engine calls it to attach a standalone container to a cluster network
 * (`docker run --network`). The container becomes a task without a service on the calling node, and is allocated
 * like any other task.
 */
import type { Env } from '../../../shared/kit/env.ts';
import { timestampOf } from '../../../shared/model/time.ts';
import { type Network, Task } from '../../../shared/wire/gen/objects.ts';
import type { AttachNetworkRequest } from '../../../shared/wire/gen/resource.ts';
import { TaskState } from '../../../shared/wire/gen/types.ts';
import type { Caller } from '../../cluster/rpc/authorise.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import { implement, type Implementation } from '../../cluster/rpc/service.ts';
import type { Store } from '../../cluster/store/transaction.ts';
import type { View } from '../../cluster/store/view.ts';

export type AttachmentsOptions = {
  readonly store: Pick<Store, 'update'>;
  readonly env: Env;
};

const refusal = (code: Code, text: string): RpcError => new RpcError(code, text);

/** Finds a network by its ID or full name. */
function networkOf(view: View, target: string): Network {
  const network = view.networks.get(target) ?? view.networks.byName(target);
  if (network === undefined) throw refusal(Code.NOT_FOUND, `network ${target} not found`);
  if (network.spec.attachable) return network;
  throw refusal(Code.PERMISSION_DENIED, `network ${target} not manually attachable`);
}

export function attachments({ store, env }: AttachmentsOptions): Implementation {
  const attach = async (
    { config, containerId }: AttachNetworkRequest,
    { nodeId }: Caller,
  ): Promise<string> => {
    const id = env.newId();
    await store.update((tx) => {
      const { id: target } = networkOf(tx, config?.target ?? '');
      const task = Task.create({
        id,
        nodeId,
        spec: {
          runtime: { case: 'attachment', value: { containerId } },
          networks: [{ target, addresses: config?.addresses ?? [] }],
        },
        status: { state: TaskState.NEW, timestamp: timestampOf(env.nowMs()), message: 'created' },
        desiredState: TaskState.RUNNING,
      });
      tx.tasks.create(task);
    });
    return id;
  };
  const detach = async (id: string, { nodeId }: Caller): Promise<void> => {
    if (id === '') throw refusal(Code.INVALID_ARGUMENT, 'invalid argument');
    await store.update((tx) => {
      const task = tx.tasks.get(id);
      // An engine may not remove a service's task.
      if (task === undefined || task.serviceId !== '') {
        throw refusal(Code.NOT_FOUND, `attachment ${id} not found`);
      }
      if (task.nodeId !== nodeId) {
        throw refusal(Code.PERMISSION_DENIED, `attachment ${id} doesn't belong to this node`);
      }
      tx.tasks.remove(id);
    });
  };
  return implement('ResourceAllocator', {
    AttachNetwork: async (request, caller) => ({ attachmentId: await attach(request, caller) }),
    DetachNetwork: async ({ attachmentId }, caller) => {
      await detach(attachmentId, caller);
      return {};
    },
  });
}
