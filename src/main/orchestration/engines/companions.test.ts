/** The leader's side of companions, over a store in memory. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { until } from '../../../../test/support/until.ts';
import { FACTS } from '../../../shared/model/nodes/facts.ts';
import { Code, hasCode } from '../../../shared/rpc/errors.ts';
import type { CompanionUpdate } from '../../../shared/wire/gen/companions.ts';
import { Node, Task } from '../../../shared/wire/gen/objects.ts';
import { NodeStatusState } from '../../../shared/wire/gen/types.ts';
import { realEnv } from '../../env.ts';
import { openMemoryStore } from '../../cluster/store/testing/memory-log.ts';
import { Companions } from './companions.ts';

const node = (id: string, plugins: { type: string; name: string }[]): Node =>
  Node.create({
    id,
    description: { hostname: id, engine: { plugins } },
    status: { state: NodeStatusState.READY, addr: '10.0.0.1' },
  });

async function leader(t: TestContext) {
  const { store } = openMemoryStore(realEnv);
  await store.update((tx) => {
    tx.nodes.create(node('engine', [{ type: 'Network', name: 'overlay' }]));
    tx.nodes.create(node('worker', [{ type: FACTS.runtime, name: 'docker' }]));
  });
  const ports: number[] = [];
  const companions = new Companions({ store, onMeshPort: (_nodeId, port) => ports.push(port) });
  companions.start();
  t.after(() => companions.stop());
  const call = async (name: string, request: object, nodeId = '', sink = {}): Promise<unknown> => {
    const { handler } =
      companions.implementation.methods.find(({ method }) => method.path.endsWith(`/${name}`)) ??
      assert.fail(name);
    const caller = { nodeId, organization: '', roles: [], remoteAddress: '', local: false };
    return await handler(request, { ...caller, forwardedBy: undefined }, sink);
  };
  const connect = (nodeId: string, instance: string) => {
    const updates: CompanionUpdate[] = [];
    const hangUp = new AbortController();
    const sink = {
      signal: hangUp.signal,
      write: (update: CompanionUpdate) => updates.push(update),
    };
    const request = { version: '1.2.3', instance, meshPort: 7948, removable: false };
    const ended = call('Connect', request, nodeId, sink).catch((error: unknown) => error);
    return { updates, hangUp, ended };
  };
  return { store, ports, call, connect };
}

test('[CMP5] an engine has one companion, which can replace its own stream', async (t) => {
  const { ports, call, connect } = await leader(t);
  const first = connect('engine', 'a');
  assert.ok(hasCode(await connect('engine', 'b').ended, Code.ALREADY_EXISTS));
  assert.ok(hasCode(await connect('worker', 'c').ended, Code.FAILED_PRECONDITION));
  const again = connect('engine', 'a');
  assert.ok(hasCode(await first.ended, Code.ABORTED));
  assert.deepEqual(await call('ListCompanions', {}), {
    companions: [
      { nodeId: 'engine', version: '1.2.3', removable: false, meshAddress: '10.0.0.1:7948' },
    ],
  });
  await assert.rejects(call('RemoveCompanion', { nodeId: 'engine' }), /started by hand/);
  again.hangUp.abort();
  await again.ended;
  assert.deepEqual(await call('ListCompanions', {}), { companions: [] });
  assert.deepEqual(ports, [7948, 7948, 0]);
});

test("[CMP6] a companion gets its node's tasks and their removal, without the environment", async (t) => {
  const { store, connect } = await leader(t);
  const spec = {
    runtime: { case: 'container', value: { image: 'db', env: ['A=hidden'] } },
  } as const;
  const create = (id: string, nodeId: string): Promise<unknown> =>
    store.update((tx) => tx.tasks.create(Task.create({ id, nodeId, spec })));
  await create('before', 'engine');
  await create('other', 'worker');
  const { updates } = connect('engine', 'a');
  await create('another', 'worker');
  await create('after', 'engine');
  await store.update((tx) => tx.tasks.remove('before'));
  await until('the removal', 20_000, () => updates.at(-1)?.removedTasks.includes('before'));
  assert.equal(updates[0]?.complete, true);
  assert.deepEqual(
    updates.flatMap(({ tasks }) => tasks.map(({ id }) => id)),
    ['before', 'after'],
  );
  assert.doesNotMatch(JSON.stringify(updates), /hidden/);
});
