/** Stack `shop`, whose services each run a task with an anonymous volume, by default on node `manager`. */
import { FACTS } from '../../../shared/model/nodes/facts.ts';
import { ReportMountsRequest } from '../../../shared/wire/gen/mounts.ts';
import { Node, Service, Task } from '../../../shared/wire/gen/objects.ts';
import { MountType, NodeStatusState, TaskState } from '../../../shared/wire/gen/types.ts';
import type { Store } from '../../cluster/store/transaction.ts';
import { realEnv } from '../../env.ts';
import { believeMounts } from '../../workloads/volumes/node-data/reports.ts';

export const nodeWithDocker = (engineVersion: string): Node =>
  Node.create({
    id: 'manager',
    status: { state: NodeStatusState.READY },
    description: { engine: { engineVersion, plugins: [{ type: FACTS.runtime, name: 'docker' }] } },
  });

/** Returns a function that reports the task's first write. */
export async function runAnonymous(
  store: Store,
  name: string,
  replicas = 1n,
  nodeId = 'manager',
): Promise<(volume: string) => Promise<unknown>> {
  const labels = { 'com.skein.defaults': 'compose', 'com.docker.stack.namespace': 'shop' };
  const annotations = { name, labels };
  const mounts = [{ type: MountType.VOLUME, target: '/data' }];
  const task = { runtime: { case: 'container', value: { mounts } } } as const;
  const mode = { case: 'replicated', value: { replicas } } as const;
  await store.update((tx) => {
    tx.services.create(Service.create({ id: name, spec: { annotations, mode, task } }));
    tx.tasks.create(
      Task.create({
        id: name,
        serviceId: name,
        serviceAnnotations: annotations,
        slot: 1,
        nodeId,
        spec: task,
        desiredState: TaskState.RUNNING,
        status: { state: TaskState.RUNNING },
      }),
    );
  });
  return (volume) => {
    const tasks = [
      { taskId: name, isWatched: true, writtenVolumes: [{ target: '/data', volume }] },
    ];
    return store.update((tx) =>
      believeMounts(tx, nodeId, ReportMountsRequest.create({ tasks }), realEnv),
    );
  };
}
