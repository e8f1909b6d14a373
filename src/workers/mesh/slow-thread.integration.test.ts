/** A mesh whose thread is short of CPU, and clients that have to wait. */
import assert from 'node:assert/strict';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { test, type TestContext } from 'node:test';
import { setImmediate as nextIteration, setTimeout as sleep } from 'node:timers/promises';
import { freePort } from '../../../test/support/cluster.ts';
import {
  ask,
  served,
  service,
  taskCalled,
  TestMesh,
  TIMEOUT_MS,
} from '../../../test/support/mesh.ts';
import { run } from '../../../test/support/run.ts';
import { until } from '../../../test/support/until.ts';
import { testCluster } from '../../main/cluster/ca/testing/identities.ts';
import { Backends } from '../../shared/host/peers/core/backends.ts';
import { Dialler } from '../../shared/host/peers/dial.ts';
import { PEER } from '../../shared/host/peers/peer-limits.ts';
import { Peers } from '../../shared/host/peers/peers.ts';
import { NO_PORT_OPTIONS } from '../../shared/model/networks/port-options.ts';
import { RoutePort } from '../../shared/wire/gen/routes.ts';

const host = '127.0.0.1';
const options = { timeout: 3 * TIMEOUT_MS };

const block = (ms: number) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);

async function startTask(t: TestContext) {
  const { server, port } = await taskCalled('a');
  const task = { port, connections: 0 };
  server.on('connection', () => (task.connections += 1));
  t.after(() => server.close());
  return task;
}

async function publish(mesh: TestMesh, more: object = {}): Promise<number> {
  const port = await freePort();
  mesh.routes(service(port, more));
  await served(mesh, port);
  return port;
}

/** The task listens for port 80, and refuses connections for port 81. */
async function startDialler(t: TestContext) {
  const common = { protocol: 0, host, published: 0, options: NO_PORT_OPTIONS };
  const ports = [
    { ...common, target: 80, port: (await startTask(t)).port },
    { ...common, target: 81, port: await freePort() },
  ];
  const backends = new Backends(() => 'node');
  backends.open({ taskId: 'a', serviceId: 's', ports });
  const dialler = new Dialler(backends, new Peers(() => undefined));
  t.after(() => dialler.end());
  return async (target: number, mayWait: boolean): Promise<boolean> => {
    const port = { ...RoutePort.create({ target, holdSeconds: 1 }), serviceId: 's' };
    const task = await dialler.anywhere(port, () => mayWait);
    task?.destroy();
    return task !== undefined;
  };
}

test(
  '[MSH50] the accept queue does not grow when clients arrive faster than the event loop turns',
  options,
  async (t) => {
    await using mesh = new TestMesh([host]);
    mesh.open('a', (await startTask(t)).port);
    const port = await publish(mesh);
    const answers: Promise<string>[] = [];
    for (let iteration = 0; iteration < 10; iteration += 1) {
      for (let client = 0; client < 5; client += 1) answers.push(ask(port, String(answers.length)));
      block(10);
      await nextIteration();
    }
    const [, queued] = run('ss', '-Hltn', `sport = ${port}`).split(/\s+/);
    assert.deepEqual(
      await Promise.all(answers),
      answers.map((_, at) => `a:${at}`),
    );
    assert.ok(Number(queued) <= 5, `${queued} clients were queued`);
  },
);

test(
  '[MSH50] a handshake that completed while the thread was blocked is used',
  options,
  async (t) => {
    const dial = await startDialler(t);
    await nextIteration();
    const isConnected = dial(80, false);
    block(1100);
    assert.equal(await isConnected, true);
  },
);

test(
  '[MSH50] the only node with a task is asked once, although it responds slowly',
  options,
  async (t) => {
    const cluster = await testCluster();
    await using entry = new TestMesh([host]);
    await using far = new TestMesh([]);
    await Promise.all([entry.identify(cluster, 'entry'), far.identify(cluster, 'far')]);
    const task = await startTask(t);
    far.open('a', task.port);
    const farPort = Number((await far.address()).split(':')[1]);
    // The health probe of a slow node opens further connections.
    const replies: Socket[] = [];
    const relay = createServer((near) => {
      const socket = connect(farPort, host).on('error', () => near.destroy());
      near
        .on('error', () => socket.destroy())
        .pipe(socket)
        .pipe(near);
      replies.push(socket);
      t.after(() => [near, socket].forEach((each) => each.destroy()));
    });
    t.after(() => relay.close());
    const [port, relayPort] = [await freePort(), await freePort()];
    await once(relay.listen(relayPort, host), 'listening');
    const tasks = [{ nodeId: 'far', count: 1 }];
    entry.routes({
      complete: true,
      nodes: [{ id: 'far', peer: `${host}:${relayPort}` }],
      services: [{ id: 's', ports: [{ published: port, target: 80 }], tasks }],
    });
    await served(entry, port);
    assert.equal(await ask(port, 'fast'), 'a:fast');
    const before = task.connections;
    for (const socket of replies) socket.pause();
    const answer = ask(port, 'slow');
    await sleep(3 * PEER.silenceMs);
    for (const socket of replies) socket.resume();
    assert.equal(await answer, 'a:slow');
    assert.equal(task.connections - before, 1);
  },
);

test(
  '[MSH51] a held client that has reset its connection does not reach the task',
  options,
  async (t) => {
    await using mesh = new TestMesh([host]);
    const task = await startTask(t);
    const port = await publish(mesh);
    const clients = Array.from({ length: 20 }, () => connect(port, host));
    await Promise.all(clients.map((client) => once(client, 'connect')));
    await Promise.all(clients.map((client) => once(client.resetAndDestroy(), 'close')));
    const halfClosed = ask(port, 'still here');
    mesh.open('a', task.port);
    assert.equal(await halfClosed, 'a:still here');
    assert.equal(task.connections, 1);
  },
);

test(
  "[MSH51] a hold ends although the service's other port keeps accepting connections",
  options,
  async (t) => {
    const dial = await startDialler(t);
    const results: boolean[] = [];
    void dial(81, true).then((isConnected) => results.push(isConnected));
    for (let count = 0; count < 400 && results.length === 0; count += 1) {
      assert.ok(await dial(80, false));
      await sleep(5);
    }
    assert.deepEqual(results, [false]);
  },
);

for (const { bytes, expected } of [
  { bytes: 8, expected: 100 },
  { bytes: 60_000, expected: 18 },
]) {
  test(
    `[MSH10] ${expected} of 100 datagrams of ${bytes} bytes wait for a task`,
    options,
    async () => {
      await using mesh = new TestMesh([host]);
      await using client = createSocket('udp4');
      await using task = createSocket('udp4');
      await once(task.bind(0, host), 'listening');
      const port = await publish(mesh, { protocol: 1, holdSeconds: 60 });
      for (let count = 0; count < 100; count += 1) {
        client.send(Buffer.alloc(bytes), port, host);
        await nextIteration();
      }
      await nextIteration();
      let received = 0;
      task.on('message', () => (received += 1));
      mesh.open('a', task.address().port, 1);
      await until('the queue is passed on or full', TIMEOUT_MS, () =>
        expected === 100 ? received === 100 : mesh.ports[0]?.refused === 100 - expected,
      );
    },
  );
}
