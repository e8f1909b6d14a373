/** What happens to connections when a node stops, on loopback. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import { test, type TestContext } from 'node:test';
import { testCluster } from '../../main/cluster/ca/testing/identities.ts';
import { freePort } from '../../../test/support/cluster.ts';
import { until } from '../../../test/support/until.ts';
import {
  ask,
  TIMEOUT_MS,
  served,
  service,
  type Task,
  taskCalled,
  TestMesh,
} from '../../../test/support/mesh.ts';

async function startTask(t: TestContext, name: string): Promise<Task> {
  const task = await taskCalled(name);
  t.after(() => task.server.close());
  return task;
}

/** Resolves when the task has the connection, and the first part of the request if there is one. */
async function connectTo(port: number, task: Task, request = ''): Promise<Socket> {
  const accepted = new Promise((resolve) => {
    task.server.once('connection', (socket) =>
      request === '' ? resolve(socket) : socket.once('data', resolve),
    );
  });
  const client = connect({ port, host: '127.0.0.1', allowHalfOpen: true });
  if (request !== '') client.write(request);
  await accepted;
  return client;
}

function stop({ mesh }: TestMesh): Promise<void> {
  mesh.handle([{ t: 'stopping', reason: 'restart' }]);
  return mesh.close();
}

/** `entry` publishes the port, and the only task is on `far`. */
async function twoNodes(t: TestContext, entry: TestMesh, far: TestMesh): Promise<[number, Task]> {
  const cluster = await testCluster();
  await entry.identify(cluster, 'entry');
  await far.identify(cluster, 'far');
  const [published, task] = [await freePort(), await startTask(t, 'far')];
  entry.routes({
    complete: true,
    nodes: [{ id: 'far', peer: await far.address() }],
    services: [
      { id: 's', ports: [{ published, target: 80 }], tasks: [{ nodeId: 'far', count: 1 }] },
    ],
  });
  far.open('far', task.port);
  await served(entry, published);
  return [published, task];
}

test('[MSH17] a node that stops closes its listeners, finishes a request, and resets a quiet connection', async (t) => {
  await using mesh = new TestMesh(['127.0.0.1']);
  const [port, task] = [await freePort(), await startTask(t, 'one')];
  mesh.routes(service(port));
  mesh.open('one', task.port);
  await served(mesh, port);
  const quiet = assert.rejects(text(await connectTo(port, task)), { code: 'ECONNRESET' });
  const busy = await connectTo(port, task, 'first ');
  const stopped = stop(mesh);
  const isRefused = (): Promise<boolean> =>
    ask(port, '').then(
      () => false,
      (error: NodeJS.ErrnoException) => error.code === 'ECONNREFUSED',
    );
  await until('the port is closed', TIMEOUT_MS, isRefused);
  assert.equal(await text(busy.end('last')), 'one:first last');
  await stopped;
  await quiet;
});

test('[MSH17] a request that another node proxies through a stopping node finishes, and new ones go elsewhere', async (t) => {
  await using entry = new TestMesh(['127.0.0.1']);
  await using far = new TestMesh([]);
  const [port, task] = await twoNodes(t, entry, far);
  const busy = await connectTo(port, task, 'first ');
  const stopped = stop(far);
  entry.open('here', (await startTask(t, 'here')).port);
  const twice = async (): Promise<string> => (await ask(port, '')) + (await ask(port, ''));
  await until(
    'only the other task answers',
    TIMEOUT_MS,
    async () => (await twice()) === 'here:here:',
  );
  assert.equal(await text(busy.end('last')), 'far:first last');
  await stopped;
});

for (const how of ['stops', 'fails']) {
  test(`[MSH18] an unused connection moves to another task when its task's node ${how}`, async (t) => {
    await using entry = new TestMesh(['127.0.0.1']);
    await using far = new TestMesh([]);
    const [port, task] = await twoNodes(t, entry, far);
    const unused = await connectTo(port, task);
    await (how === 'stops' ? stop(far) : far.mesh.close());
    const next = await startTask(t, 'next');
    entry.open('next', next.port);
    await once(next.server, 'connection', { signal: AbortSignal.timeout(TIMEOUT_MS) });
    assert.equal(await text(unused.end('hello')), 'next:hello');
  });
}

test('[MSH18] a connection that has carried data is reset, and never replayed', async (t) => {
  await using entry = new TestMesh(['127.0.0.1']);
  await using far = new TestMesh([]);
  const [port, task] = await twoNodes(t, entry, far);
  const used = await connectTo(port, task, 'first ');
  entry.open('next', (await startTask(t, 'next')).port);
  await Promise.all([assert.rejects(text(used), { code: 'ECONNRESET' }), far.mesh.close()]);
});
