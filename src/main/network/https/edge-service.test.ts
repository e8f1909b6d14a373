/** The leader's `Edge` service, over a store in memory. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { until } from '../../../../test/support/until.ts';
import { FACTS } from '../../../shared/model/nodes/facts.ts';
import type { Plugin } from '../../../shared/model/nodes/plugins.ts';
import type { Encoded } from '../../../shared/rpc/service.ts';
import { EdgeUpdate, EdgeService as RoutedService } from '../../../shared/wire/gen/edge.ts';
import { Node, Service, Task } from '../../../shared/wire/gen/objects.ts';
import { NodeStatusState, TaskState } from '../../../shared/wire/gen/types.ts';
import { realEnv } from '../../env.ts';
import { NodeLinks } from '../../cluster/link/node-links.ts';
import { silentLog } from '../../log.ts';
import { openMemoryStore } from '../../cluster/store/testing/memory-log.ts';
import { EdgeService } from './edge-service.ts';
import { edgeBackends } from './testing/backends.ts';

const TIMEOUT_MS = 20_000;
const SKEIN: Plugin[] = [{ type: FACTS.runtime, name: 'docker' }];
const ENGINE = [{ type: 'Network', name: 'overlay' }];

const callerOf = (nodeId: string) => ({
  nodeId,
  organization: '',
  roles: [],
  remoteAddress: '',
  local: false,
  forwardedBy: undefined,
});

const node = (id: string, plugins: typeof SKEIN, edge: string): Node =>
  Node.create({
    id,
    spec: { annotations: { labels: { edge } } },
    description: { hostname: id, engine: { plugins } },
    status: { state: NodeStatusState.READY, addr: '10.0.0.1' },
  });

test('[EDG10] [AWAY9] only entry nodes get routes and keys, and a change sends only its part', async (t) => {
  const { store } = openMemoryStore(realEnv);
  await store.update((tx) => {
    tx.nodes.create(node('entry', SKEIN, 'yes'));
    tx.nodes.create(node('inner', SKEIN, 'no'));
    tx.nodes.create(node('engine', ENGINE, 'yes'));
    const labels = { 'com.skein.route.0': 'shop.test/api:3000,tls=off' };
    tx.services.create(Service.create({ id: 's', spec: { annotations: { name: 'web', labels } } }));
  });
  const edge = new EdgeService(
    store,
    () => ({
      certificates: [{ name: 'c', hosts: ['shop.test'], chainPem: 'CHAIN', keyPem: 'KEY' }],
      acmeThumbprint: '',
      requestLog: true,
      trustedProxies: [],
      isEntry: ({ spec }) => spec.annotations.labels['edge'] === 'yes',
    }),
    new NodeLinks({ node: () => undefined, isRemoved: () => false, log: silentLog }),
  );
  edge.start();
  t.after(() => edge.stop());
  const { handler } =
    edge.implementation.methods.find(({ method }) => method.path.endsWith('/Watch')) ??
    assert.fail();
  const watch = (nodeId: string, listens: boolean): (() => Promise<EdgeUpdate>) => {
    const updates: EdgeUpdate[] = [];
    const write = ({ bytes }: Encoded): number => updates.push(EdgeUpdate.decode(bytes));
    const sink = { signal: new AbortController().signal, write };
    void assert.rejects(async () => handler({ listens }, callerOf(nodeId), sink), /not the leader/);
    return () => until('an update', TIMEOUT_MS, () => updates.shift());
  };

  for (const [nodeId, listens] of [
    ['inner', true],
    ['engine', true],
    ['removed', true],
    ['entry', false],
  ] as const) {
    const { table, certificates, backends } = await watch(nodeId, listens)();
    assert.deepEqual([table?.routes, certificates?.certificates], [[], []], nodeId);
    assert.deepEqual(backends?.services[0]?.ports, [{ target: 3000, published: 0 }]);
  }
  const next = watch('entry', true);
  const first = await next();
  assert.equal(first.certificates?.certificates[0]?.keyPem, 'KEY');
  assert.partialDeepStrictEqual(first.table?.routes, [
    { path: '/api', port: 3000, weight: 1, plainHttp: true },
  ]);
  const pushed = EdgeUpdate.decode(edge.snapshotFor('entry'));
  assert.deepEqual([pushed.table, pushed.certificates], [first.table, undefined]);

  const list = edge.implementation.methods.find(({ method }) =>
    method.path.endsWith('/ListEntryNodes'),
  );
  const call = { signal: t.signal, write: () => assert.fail() };
  assert.partialDeepStrictEqual(
    await list?.handler({ probe: true }, callerOf(''), call),
    { silentNodeIds: ['entry'] },
    'it is ready, but has no link',
  );

  edge.setCompanionPort('engine', 7948);
  const running = { desiredState: TaskState.RUNNING, status: { state: TaskState.RUNNING } };
  await store.update((tx) =>
    tx.tasks.create(Task.create({ id: 't', serviceId: 's', nodeId: 'engine', ...running })),
  );
  const { table, certificates, backends, backendChanges } = await next();
  assert.deepEqual([table, certificates, backends], [undefined, undefined, undefined]);
  assert.deepEqual(backendChanges?.nodes, [
    { id: 'engine', peer: '10.0.0.1:7948', engine: '10.0.0.1' },
  ]);

  await store.update((tx) => {
    const { meta } = tx.nodes.get('entry') ?? assert.fail();
    tx.nodes.update({ ...node('entry', SKEIN, 'no'), meta });
  });
  assert.deepEqual((await next()).certificates, { certificates: [] });
});

test('[EDG60] a task that is being replaced is a backend only while its service has no other', async () => {
  const { store } = openMemoryStore(realEnv);
  await store.update((tx) =>
    ['a', 'b'].forEach((id) =>
      tx.nodes.create(node(id, [...SKEIN, { type: FACTS.mesh, name: '7948' }], 'yes')),
    ),
  );
  const add = async (nodeId: string, desiredState: TaskState) => {
    const task = {
      id: nodeId,
      serviceId: 's',
      nodeId,
      desiredState,
      status: { state: TaskState.RUNNING },
    };
    await store.update((tx) => tx.tasks.create(Task.create(task)));
    const { services } = store.view((view) =>
      edgeBackends([RoutedService.create({ id: 's' })], view),
    );
    return [services[0]?.isStopping, services[0]?.tasks];
  };
  assert.deepEqual(await add('a', TaskState.SHUTDOWN), [true, [{ nodeId: 'a', count: 1 }]]);
  assert.deepEqual(await add('b', TaskState.RUNNING), [false, [{ nodeId: 'b', count: 1 }]]);
});
