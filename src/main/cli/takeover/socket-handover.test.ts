import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SOCKET_LABEL } from '../../../shared/model/tasks/docker-socket.ts';
import { withLocalManager } from '../../../shared/model/nodes/local-manager.ts';
import { Cluster, Node, Service, Task } from '../../../shared/wire/gen/objects.ts';
import type { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { MountType, NodeRole, TaskState } from '../../../shared/wire/gen/types.ts';
import type { Init } from '../../../shared/wire/runtime.ts';
import type { Store } from '../../cluster/store/transaction.ts';
import { withCluster } from '../connection.ts';
import { openControlSocket } from '../testing/control-socket.ts';
import { Journey } from './journey.ts';
import { planHandover, restartPending } from './socket-handover.ts';

function engine(id: string, role: NodeRole, sockets?: string): Node {
  const node = Node.create({ id, role, description: { hostname: id, engine: {} } });
  return sockets ? { ...node, spec: withLocalManager(node.spec, { nodeId: 'm', sockets }) } : node;
}

type Options = {
  readonly source?: string;
  readonly label?: string;
  readonly mode?: Init<ServiceSpec>['mode'];
};

/** A service with one running task, which it no longer wants: its rollout has nothing to wait for. */
function addService(
  store: Store,
  id: string,
  nodeId: string,
  options: Options = {},
): Promise<void> {
  const { source = '/var/run/docker.sock', label, mode } = options;
  const mounts = [{ type: MountType.BIND, source, target: '/socket' }];
  const spec: Init<ServiceSpec> = {
    annotations: { name: id, labels: label === undefined ? {} : { [SOCKET_LABEL]: label } },
    mode: mode ?? { case: 'replicated', value: { replicas: 0n } },
    task: { runtime: { case: 'container', value: { image: 'a', mounts } } },
  };
  const { RUNNING } = TaskState;
  const task = { id, serviceId: id, nodeId, desiredState: RUNNING, status: { state: RUNNING } };
  return store.update((tx) => {
    tx.services.create(Service.create({ id, spec }));
    tx.tasks.create(Task.create(task));
  });
}

async function withJourney(
  nodes: readonly Node[],
  use: (journey: Journey, store: Store, lines: readonly string[]) => Promise<void>,
): Promise<void> {
  const cluster = Cluster.create({ id: 'c', spec: { annotations: { name: 'default' } } });
  await using socket = await openControlSocket({ cluster, nodes });
  const lines: string[] = [];
  const wait = { timeoutMs: 60_000, signal: new AbortController().signal };
  const report = (line: string): void => void lines.push(line);
  await withCluster(socket.path, (client) =>
    use(new Journey({ cluster: client, wait, report }), socket.store, lines),
  );
}

test('[TKO7] only services that get another socket are restarted, each once', async () => {
  const nodes = [engine('e1', NodeRole.MANAGER, '/sockets'), engine('e2', NodeRole.WORKER)];
  await withJourney(nodes, async (journey, store, lines) => {
    await addService(store, 'proxy', 'e1');
    await addService(store, 'typo', 'e1', { label: 'readonly' });
    await addService(store, 'ui', 'e1');
    await addService(store, 'elsewhere', 'e2');
    await addService(store, 'local', 'e1', { label: 'engine' });
    await addService(store, 'plain', 'e1', { source: '/srv' });
    await addService(store, 'job', 'e1', { mode: { case: 'globalJob', value: {} } });
    await planHandover(journey, false);
    assert.match(lines.join('\n'), /one at a time, to get Skein's socket: proxy, typo, ui\.$/);

    await store.update((tx) => ['proxy', 'ui'].forEach((id) => tx.tasks.remove(id)));
    assert.match((await restartPending(journey)).join('\n'), /^cannot update service typo: label/);
    assert.deepEqual(await restartPending(journey), []);
    const forced = store
      .view(({ services }) => [...services.all()])
      .filter(({ spec }) => spec.task.forceUpdate > 0)
      .map(({ id, spec }) => `${id} ${spec.task.forceUpdate}`);
    assert.deepEqual(forced.toSorted(), ['proxy 1', 'ui 1']);
  });
});

test('[TKO8] a managing engine without a Skein manager stops the takeover of a service that needs one', async () => {
  const nodes = [
    engine('e1', NodeRole.MANAGER, '/sockets'),
    engine('e2', NodeRole.MANAGER),
    engine('e3', NodeRole.WORKER),
  ];
  await withJourney(nodes, async (journey, store) => {
    await addService(store, 'agent', 'e3');
    await planHandover(journey, false, 0);
    await addService(store, 'proxy', 'e1');
    await assert.rejects(planHandover(journey, false, 0), /socket of proxy: .* serves it on e2;/);
    await planHandover(journey, true, 0);
  });
});
