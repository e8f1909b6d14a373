/** A mesh hands over to its successor, on loopback. Each has a task of its own, which shows who has served a client. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { createSocket, type RemoteInfo } from 'node:dgram';
import { Resolver } from 'node:dns/promises';
import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { buffer, text } from 'node:stream/consumers';
import { describe, test, type TestContext } from 'node:test';
import { freePort } from '../../../test/support/cluster.ts';
import {
  handOver,
  handoverData,
  hasReported,
  repeatUntil,
  reported,
} from '../../../test/support/handover.ts';
import {
  ask,
  served,
  service,
  type Task,
  taskCalled,
  TestMesh,
  TIMEOUT_MS,
} from '../../../test/support/mesh.ts';
import { until } from '../../../test/support/until.ts';
import { testCluster } from '../../main/cluster/ca/testing/identities.ts';
import type { HandoverData } from '../../shared/lanes/handover.ts';
import { NeighbourPlace } from '../../shared/wire/gen/routes.ts';

const HOST = '127.0.0.1';
const RESET = { code: 'ECONNRESET' };
const cluster = await testCluster();

function newMesh(t: TestContext, handover?: HandoverData, host = HOST): TestMesh {
  const mesh = new TestMesh([host], {}, handover);
  t.after(() => mesh.mesh.close());
  return mesh;
}

async function serving(t: TestContext, name: string, port: number, handover: HandoverData) {
  const [mesh, task] = [newMesh(t, handover), await taskCalled(name)];
  t.after(() => task.server.close());
  await mesh.identify(cluster, 'far');
  mesh.routes(service(port));
  mesh.open(name, task.port);
  await served(mesh, port);
  return { mesh, task };
}

/** The published port of another node, which forwards to this mesh. */
async function entryTo(t: TestContext, far: TestMesh, entry = newMesh(t)): Promise<number> {
  const published = await freePort();
  await entry.identify(cluster, 'entry');
  entry.routes({
    complete: true,
    nodes: [{ id: 'far', peer: await far.address() }],
    services: [
      { id: 's', ports: [{ published, target: 80 }], tasks: [{ nodeId: 'far', count: 1 }] },
    ],
  });
  await served(entry, published);
  return published;
}

/** Both ends of a connection that has carried data. */
async function connectTo(port: number, { server }: Pick<Task, 'server'>) {
  const client = connect({ port, host: HOST, allowHalfOpen: true });
  client.write('first ');
  const atTask = await new Promise<Socket>((resolve) => server.once('connection', resolve));
  await once(atTask, 'data');
  return { client, atTask };
}

for (const place of ['this node', 'another node']) {
  const setUp = async (t: TestContext) => {
    const [handover, own] = [handoverData(t), await freePort()];
    const { mesh: old, task } = await serving(t, 'old', own, handover);
    const { mesh: next } = await serving(t, 'new', own, handover);
    return { old, next, task, port: place === 'this node' ? own : await entryTo(t, old) };
  };

  describe(`clients that enter at ${place}`, { concurrency: true }, () => {
    test('[MSH16] no new connection fails, and an open one lasts', async (t) => {
      const { old, next, task, port } = await setUp(t);
      assert.equal(await next.address(), await old.address());
      const { client } = await connectTo(port, task);
      const load = Array.from({ length: 8 }, () => repeatUntil('new:', () => ask(port, '')));
      for (let count = 0; count < 10; count += 1) assert.equal(await ask(port, ''), 'old:');
      await Promise.all([handOver(old, next), ...load]);
      let isAnswered = false;
      const drain = old.calls.call('drain', { taskIds: ['old'], waitMs: TIMEOUT_MS });
      void drain.then(() => (isAnswered = true));
      assert.equal(await ask(port, ''), 'new:');
      assert.deepEqual([isAnswered, hasReported(old, 'drained')], [false, false]);
      assert.equal(await text(client.end('last')), 'old:first last');
      await Promise.all([drain, reported(old, 'drained')]);
      await old.mesh.close();
      assert.equal(await ask(port, ''), 'new:');
    });

    test('[MSH17] a connection that outlasts a retired thread is reset on both sides', async (t) => {
      const { old, next, task, port } = await setUp(t);
      const { client, atTask } = await connectTo(port, task);
      await handOver(old, next);
      const resets = [client, atTask].map((side) => assert.rejects(once(side, 'end'), RESET));
      await Promise.all([...resets, old.mesh.close()]);
    });

    test('[MSH17] a slow client gets the whole response after the old thread has ended', async (t) => {
      const { old, next, task, port } = await setUp(t);
      const { client, atTask } = await connectTo(port, task);
      await handOver(old, next);
      // More than the client's kernel takes, and less than the buffers behind the old thread.
      const bytes = place === 'this node' ? 200_000 : 900_000;
      atTask.write(Buffer.alloc(bytes));
      client.end();
      await reported(old, 'drained');
      await old.mesh.close();
      assert.equal((await buffer(client)).length, bytes + 'old:first '.length);
    });
  });
}

describe(
  '[MSH17] a quiet connection across nodes is reset on both sides',
  { concurrency: true },
  () => {
    for (const which of ['entry', 'far'] as const) {
      for (const message of [{ t: 'retire' }, { t: 'stopping', reason: 'restart' }] as const) {
        test(`when the ${which} node's thread ends after "${message.t}"`, async (t) => {
          const { mesh: far, task } = await serving(t, 'far', await freePort(), handoverData(t));
          const entry = newMesh(t);
          const { client, atTask } = await connectTo(await entryTo(t, far, entry), task);
          atTask.write('row');
          await once(client, 'data');
          const resets = [client, atTask].map((side) => assert.rejects(once(side, 'end'), RESET));
          const { mesh } = { entry, far }[which];
          mesh.handle([message]);
          await Promise.all([...resets, mesh.close()]);
        });
      }
    }
  },
);

test('[MSH16] a successor that ends before the old thread retires closes no port', async (t) => {
  const [handover, port] = [handoverData(t), await freePort()];
  const { mesh: old } = await serving(t, 'old', port, handover);
  const { mesh: failed } = await serving(t, 'failed', port, handover);
  failed.handle({ t: 'takeOver' });
  await reported(failed, 'serving');
  await failed.mesh.close();
  assert.equal(await ask(port, ''), 'old:');
  await handOver(old, (await serving(t, 'new', port, handover)).mesh);
  assert.equal(await ask(port, ''), 'new:');
});

test('[MSH16] a port stays in use for other nodes and programs, and is freed if no successor wants it', async (t) => {
  const [handover, port] = [handoverData(t), await freePort()];
  const { mesh: old } = await serving(t, 'old', port, handover);
  const { mesh: next } = await serving(t, 'new', port, handover);
  await handOver(old, next);
  const program = createServer().listen({ host: HOST, port, reusePort: true });
  await assert.rejects(once(program, 'listening'), { code: 'EADDRINUSE' });
  const other = newMesh(t, handoverData(t));
  other.routes(service(port));
  assert.equal(
    await until('it has tried', TIMEOUT_MS, () => other.ports[0]?.error),
    'in use on this host',
  );
  await other.mesh.close();
  await handOver(next, newMesh(t, handover));
  await assert.rejects(ask(port, ''), { code: 'ECONNREFUSED' });
});

for (const host of [HOST, '0.0.0.0']) {
  test(`[MSH16] a UDP port on ${host} moves, and a late reply still arrives`, async (t) => {
    const [handover, port] = [handoverData(t), await freePort()];
    const start = async () => {
      const [mesh, task] = [newMesh(t, handover, host), createSocket('udp4')];
      t.after(() => task.close());
      await once(task.bind(0, HOST), 'listening');
      mesh.routes(service(port, { protocol: 1 }));
      mesh.open('a', task.address().port, 1);
      await served(mesh, port);
      const asked = new Promise<RemoteInfo>((resolve) =>
        task.once('message', (_, from) => resolve(from)),
      );
      return { mesh, task, asked };
    };
    const [old, next] = [await start(), await start()];
    await using client = createSocket('udp4');
    client.send('one', port, HOST);
    await old.asked;
    await handOver(old.mesh, next.mesh);
    client.send('two', port, HOST);
    for (const { task, asked } of [next, old]) {
      task.send('reply', (await asked).port, HOST);
      assert.equal(String((await once(client, 'message'))[0]), 'reply');
    }
    await using program = createSocket({ type: 'udp4', reuseAddr: true });
    const listening = once(program, 'listening');
    program.bind(port, HOST);
    await assert.rejects(listening, { code: 'EADDRINUSE' });
  });
}

const skip = process.getuid?.() !== 0 && 'port 53 needs root';

test('[NAM10] no lookup fails during a handover', { skip }, async (t) => {
  const [handover, gateway] = [handoverData(t), `127.55.${process.pid % 250}.1`];
  const start = async (address: string): Promise<TestMesh> => {
    const mesh = newMesh(t, handover);
    const place = NeighbourPlace.create({ networkId: 'n', addresses: [address], names: ['web'] });
    mesh.handle({ t: 'names', tasks: [{ taskId: 'a', isHealthy: true, places: [place] }] });
    const bridge = { networkId: 'n', gateway, subnet: '127.0.0.0/8', device: '', tunnel: '' };
    assert.equal(await mesh.calls.call('bridge', bridge), '');
    return mesh;
  };
  const [old, next] = [await start('10.0.0.1'), await start('10.0.0.2')];
  const lookUp = async (): Promise<string> => {
    const resolver = new Resolver({ tries: 1, timeout: TIMEOUT_MS });
    resolver.setServers([gateway]);
    return (await resolver.resolve4('web')).join();
  };
  assert.equal(await lookUp(), '10.0.0.1');
  await Promise.all([repeatUntil('10.0.0.2', lookUp), handOver(old, next)]);
});

const PROCESS = `
  import { served, service, TestMesh } from ${JSON.stringify(import.meta.resolve('../../../test/support/mesh.ts'))};
  const { port, taskPort, handover } = JSON.parse(process.argv[1]);
  const mesh = new TestMesh(['${HOST}'], {}, handover);
  mesh.routes(service(port));
  mesh.open('a', taskPort);
  await served(mesh, port);
  console.log('serving');
`;

test('[MSH17] SIGKILL resets both sides of a quiet connection, and a new process gets the port', async (t) => {
  const [handover, port, task] = [handoverData(t), await freePort(), await taskCalled('old')];
  t.after(() => task.server.close());
  const order = JSON.stringify({ port, taskPort: task.port, handover });
  using child = spawn(process.execPath, ['--input-type=module', '-e', PROCESS, order], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  await once(child.stdout, 'data');
  const { client, atTask } = await connectTo(port, task);
  const resets = [client, atTask].map((side) => assert.rejects(once(side, 'end'), RESET));
  child.kill('SIGKILL');
  await Promise.all([...resets, once(child, 'exit')]);
  await serving(t, 'new', port, handover);
  assert.equal(await ask(port, ''), 'new:');
});
