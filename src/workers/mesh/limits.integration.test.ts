/** The limits of published ports, with small capacities, on loopback. */
import assert from 'node:assert/strict';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { test, type TestContext } from 'node:test';
import { testCluster } from '../../main/cluster/ca/testing/identities.ts';
import { NO_PORT_OPTIONS } from '../../shared/model/networks/port-options.ts';
import { freePort } from '../../../test/support/cluster.ts';
import { until } from '../../../test/support/until.ts';
import { Flows } from '../../shared/host/peers/core/flows.ts';
import { capacityFor, Shares } from '../../shared/host/peers/core/shares.ts';
import {
  ask,
  TIMEOUT_MS,
  served,
  service,
  taskCalled,
  TestMesh,
} from '../../../test/support/mesh.ts';

const UDP = 1;

const warnings = (mesh: TestMesh): readonly string[] =>
  mesh.received.flatMap((message) => (message.t === 'log' ? message.text : []));

/** Publishes `busy` for a service without tasks, and returns the port of a second service that has one. */
async function publishTwo(t: TestContext, mesh: TestMesh, busy: number): Promise<number> {
  const other = await freePort();
  const { port, server } = await taskCalled('other');
  t.after(() => server.close());
  mesh.routes({
    complete: true,
    services: [
      { id: 's', name: 'busy', ports: [{ published: busy, target: 80 }] },
      { id: 'o', name: 'other', ports: [{ published: other, target: 80 }] },
    ],
  });
  const local = { target: 80, protocol: 0, host: '127.0.0.1', port, published: other };
  const task = { taskId: 'o1', serviceId: 'o', ports: [{ ...local, options: NO_PORT_OPTIONS }] };
  mesh.mesh.handle([{ t: 'open', tasks: [task] }]);
  await Promise.all([served(mesh, busy), served(mesh, other)]);
  return other;
}

/** Opens idle connections; `refused` counts those that were reset. */
function flood(t: TestContext, port: number, count: number): { refused: number; end(): void } {
  const clients = Array.from({ length: count }, () => connect(port, '127.0.0.1'));
  const state = { refused: 0, end: () => clients.forEach((client) => client.destroy()) };
  for (const client of clients) client.on('error', () => (state.refused += 1));
  t.after(state.end);
  return state;
}

test('[MSH12] the limits leave a fifth of the file descriptors to the rest of the node', () => {
  for (const descriptors of [256, 1024, 20_000, 1_048_576]) {
    const { listeners, connections, flows } = capacityFor(descriptors);
    assert.ok(listeners + 2 * connections + flows <= 0.8 * descriptors, `${descriptors}`);
  }
});

test('[MSH13] each owner gets two thirds of what the others have left, and a slot is freed once', () => {
  const shares = new Shares(capacityFor(1_048_576).connections);
  const first = shares.take('a');
  const fill = (owner: string): number => {
    while (shares.take(owner) !== undefined);
    return shares.count(owner);
  };
  assert.deepEqual(['a', 'b', 'c'].map(fill), [20_000, 6667, 2222]);
  first?.();
  first?.();
  assert.equal(shares.count('a'), 19_999);
});

test('[MSH14] the least recently active flow of the same owner is evicted', () => {
  const flows = new Flows(4);
  const evicted: string[] = [];
  const limits: number[] = [];
  const admit = (owner: string, name: string) => {
    const evict = (): void => {
      evicted.push(name);
      flow?.release();
    };
    const flow = flows.admit(owner, evict, (count) => limits.push(count));
    return flow;
  };
  const [a] = ['a', 'b', 'c'].map((name) => admit('dns', name));
  assert.ok(admit('other', 'x'));
  a?.touch();
  assert.ok(admit('dns', 'd') && admit('dns', 'e'));
  assert.deepEqual(
    [evicted, limits],
    [
      ['b', 'c'],
      [3, 3],
    ],
  );
  assert.equal(admit('third', 'y'), undefined);
  a?.release();
  assert.ok(admit('third', 'y'));
});

test('[MSH12] ports beyond the limit say why, leave room for other services, and open when there is room', async () => {
  await using mesh = new TestMesh(['127.0.0.1'], { listeners: 7 });
  const numbers = await Promise.all(Array.from({ length: 9 }, () => freePort()));
  const [small = 0, ...many] = numbers;
  const range = { id: 'range', ports: many.map((published) => ({ published, target: 80 })) };
  const web = { id: 'web', ports: [{ published: small, target: 80 }] };
  mesh.routes({ complete: true, services: [range, web] });
  await until('all ports are reported', TIMEOUT_MS, () => mesh.ports.length === numbers.length);
  await served(mesh, small);
  const failed = mesh.ports.filter(({ error }) => error !== '');
  assert.equal(failed.length, 4);
  for (const { error } of failed) assert.match(error, /open file limit: raise ulimit -n/);
  const ports = failed.map(({ port }) => ({ published: port, target: 80 }));
  mesh.routes({ services: [{ id: 'range', ports }] });
  await Promise.all(failed.map(({ port }) => served(mesh, port)));
});

test('[MSH12] published ports never take the whole ephemeral range', async () => {
  const published = await freePort();
  await using mesh = new TestMesh(['127.0.0.1'], {
    ephemeral: { first: published, last: published },
  });
  mesh.routes(service(published));
  const { error } = await until('the port is reported', TIMEOUT_MS, () => mesh.ports[0]);
  assert.equal(error, `too many ports in the ephemeral range ${published}-${published}`);
});

test('[MSH13] idle connections on one port leave the others working, and the limit is reported once', async (t) => {
  await using mesh = new TestMesh(['127.0.0.1'], { connections: 9 });
  const [busy, task] = [await freePort(), await taskCalled('busy')];
  t.after(() => task.server.close());
  const other = await publishTwo(t, mesh, busy);
  mesh.open('b1', task.port);
  const clients = flood(t, busy, 12);
  await until('half are refused', TIMEOUT_MS, () => clients.refused === 6);
  assert.equal(await ask(other, 'x'), 'other:x');
  const text = 'limit of 6 open connections reached, new ones are refused';
  await until('the warning', TIMEOUT_MS, () => mesh.ports.some(({ warning }) => warning === text));
  assert.deepEqual(
    mesh.ports.filter(({ warning }) => warning !== '').map(({ port }) => port),
    [busy],
  );
  assert.deepEqual(warnings(mesh), [text]);
  clients.end();
  await until('the port works again', TIMEOUT_MS, () => ask(busy, 'x'));
});

test('[MSH13] connections that wait for a task have a share too', async (t) => {
  await using mesh = new TestMesh(['127.0.0.1'], { waiting: 3 });
  const busy = await freePort();
  await publishTwo(t, mesh, busy);
  const clients = flood(t, busy, 5);
  await until('three are refused', TIMEOUT_MS, () => clients.refused === 3);
  assert.deepEqual(warnings(mesh), [
    'limit of 2 waiting connections reached, new ones are refused',
  ]);
});

for (const limited of ['entry', 'far']) {
  test(`[MSH14] UDP clients do not run out at the limit of the ${limited} node`, async (t) => {
    const cluster = await testCluster();
    await using entry = new TestMesh(['127.0.0.1'], limited === 'entry' ? { flows: 6 } : {});
    await using far = new TestMesh([], limited === 'far' ? { flows: 6 } : {});
    await entry.identify(cluster, 'entry');
    await far.identify(cluster, 'far');
    const published = await freePort();
    const ports = [{ published, target: 80, protocol: UDP }];
    entry.routes({
      complete: true,
      nodes: [{ id: 'far', peer: await far.address() }],
      services: [{ id: 's', ports, tasks: [{ nodeId: 'far', count: 1 }] }],
    });
    await using echo = createSocket('udp4', (data, from) =>
      echo.send(data, from.port, from.address),
    );
    await once(echo.bind(0, '127.0.0.1'), 'listening');
    far.open('echo', echo.address().port, UDP);
    await served(entry, published);
    for (let count = 0; count < 20; count += 1) {
      const client = createSocket('udp4');
      t.after(() => client.close());
      client.send(`${count}`, published, '127.0.0.1');
      const [data] = await once(client, 'message', { signal: AbortSignal.timeout(TIMEOUT_MS) });
      assert.equal(String(data), `${count}`);
    }
    const logged = warnings(limited === 'far' ? far : entry);
    assert.deepEqual(logged, ['limit of 4 UDP clients reached, the longest idle are dropped']);
  });
}

test("[MSH35] one caller leaves a fifth of its owner's slots to the others", () => {
  const shares = new Shares(30_000);
  while (shares.take('web', 'office') !== undefined);
  assert.equal(shares.count('web'), 16_000);
  assert.ok(shares.take('web', 'visitor'));
});

test('[MSH35] clients that read nothing are closed with their tasks, also after a half-close', async (t) => {
  await using mesh = new TestMesh(['127.0.0.1'], { memoryBytes: 2 << 20 });
  const [busy, port, data] = [await freePort(), await freePort(), Buffer.alloc(64 << 20)];
  let aborted = 0;
  const task = createServer({ allowHalfOpen: true }, (socket) => {
    t.after(() => socket.destroy());
    socket
      .on('error', () => (aborted += 1))
      .resume()
      .on('end', () => socket.write(data));
  });
  t.after(() => task.close());
  await once(task.listen(port, '127.0.0.1'), 'listening');
  const other = await publishTwo(t, mesh, busy);
  mesh.open('b1', port);
  const visitor = connect({ port: other, host: '127.0.0.1', localAddress: '127.0.0.2' });
  await once(visitor, 'connect');
  for (let count = 0; count < 30; count += 1) {
    const client = connect(busy, '127.0.0.1')
      .on('error', () => undefined)
      .end();
    t.after(() => client.destroy());
  }
  await until('half are closed', TIMEOUT_MS, () => aborted >= 15);
  const [answer] = await Promise.all([once(visitor.end('x'), 'data'), once(visitor, 'end')]);
  assert.equal(String(answer), 'other:x');
  assert.match(warnings(mesh).join(), /^memory limit reached/);
});
