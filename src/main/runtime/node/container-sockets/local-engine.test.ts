import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type LocalManager, localManagerOf } from '../../../../shared/model/nodes/local-manager.ts';
import { Node } from '../../../../shared/wire/gen/objects.ts';
import { NodeRole } from '../../../../shared/wire/gen/types.ts';
import { realEnv } from '../../../env.ts';
import { silentLog } from '../../../log.ts';
import { openMemoryStore } from '../../../cluster/store/testing/memory-log.ts';
import type { Store } from '../../../cluster/store/transaction.ts';
import type { EngineInfo } from '../../../base/kit/engine-info.ts';
import { LocalEngine } from './local-engine.ts';

async function cluster(): Promise<Store> {
  const { store } = openMemoryStore(realEnv);
  await store.update(({ nodes }) => {
    for (const id of ['m1', 'm2']) nodes.create(Node.create({ id, role: NodeRole.MANAGER }));
    for (const id of ['e1', 'e2']) nodes.create(Node.create({ id, description: { engine: {} } }));
  });
  return store;
}

/** The manager `nodeId`, whose engine answers with `info`, or does not respond. */
const manager = (store: Store, nodeId: string, info?: EngineInfo): LocalEngine =>
  new LocalEngine({
    nodeId,
    store,
    updateNode: (node, spec) => store.update(({ nodes }) => nodes.update({ ...node, spec })),
    inspect: () => (info ? Promise.resolve(info) : Promise.reject(new Error('refused'))),
    socketDirectory: () => Promise.resolve(`/sockets/${nodeId}`),
    log: silentLog,
  });

const labels = (store: Store): readonly (LocalManager | undefined)[] =>
  store.view(({ nodes }) =>
    ['e1', 'e2'].map((id) => localManagerOf((nodes.get(id) ?? assert.fail(id)).spec)),
  );

const E1 = { nodeId: 'e1', sharesFiles: true };
const M1 = { nodeId: 'm1', sockets: '/sockets/m1' };

test('[SOCK5] a manager labels its own engine, with sockets only if the engine can mount them', async () => {
  const store = await cluster();
  await manager(store, 'm1', { nodeId: 'of-another-swarm', sharesFiles: true }).reconcile();
  assert.deepEqual(labels(store), [undefined, undefined]);
  const first = manager(store, 'm1', E1);
  await first.reconcile();
  await manager(store, 'm2', { nodeId: 'e2', sharesFiles: false }).reconcile();
  const second = { nodeId: 'm2', sockets: undefined };
  assert.deepEqual(labels(store), [M1, second]);
  await first.withdraw();
  assert.deepEqual(labels(store), [undefined, second]);
});

test('[SOCK5] the labels outlast an outage of the engine and a second manager, but not a demotion', async () => {
  const store = await cluster();
  await manager(store, 'm1', E1).reconcile();
  await manager(store, 'm1').reconcile();
  await manager(store, 'm1', { ...E1, nodeId: '' }).reconcile();
  await manager(store, 'm2', E1).reconcile();
  assert.deepEqual(labels(store), [M1, undefined]);
  await store.update(({ nodes }) =>
    nodes.update({ ...(nodes.get('m1') ?? assert.fail()), role: NodeRole.WORKER }),
  );
  await manager(store, 'm2').reconcile();
  assert.deepEqual(labels(store), [undefined, undefined]);
});

test('[SOCK5] a manager that leaves also removes the labels of one that was just demoted', async () => {
  const store = await cluster();
  await manager(store, 'm1', E1).reconcile();
  await store.update(({ nodes }) =>
    nodes.update({ ...(nodes.get('m1') ?? assert.fail()), role: NodeRole.WORKER }),
  );
  await manager(store, 'm2').withdraw();
  assert.deepEqual(labels(store), [undefined, undefined]);
});
