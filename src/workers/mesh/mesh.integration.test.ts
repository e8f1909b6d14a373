/** Whole meshes on loopback, without threads: clients, tasks and nodes are sockets of this process. */
import assert from 'node:assert/strict';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { connect, createServer, type Server } from 'node:net';
import { pipeline } from 'node:stream';
import { after, before, describe, test } from 'node:test';
import { type TestCluster, testCluster } from '../../main/cluster/ca/testing/identities.ts';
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
import { PEER } from '../../shared/host/peers/peer-limits.ts';

describe('mesh', () => {
  let cluster: TestCluster;
  before(async () => {
    cluster = await testCluster();
  });
  const closing: Server[] = [];
  after(() => closing.forEach((server) => server.close()));

  async function start(name: string, port?: number): Promise<Task> {
    const task = await taskCalled(name, port);
    closing.push(task.server);
    return task;
  }

  test('[MSH11] a port that is restricted while it opens is not left open on its old address', async () => {
    await using mesh = new TestMesh(['127.0.0.1']);
    const port = await freePort();
    mesh.open('a', (await start('a')).port);
    mesh.routes(service(port));
    mesh.routes(service(port, { address: '127.0.0.2' }));
    await served(mesh, port);
    await assert.rejects(ask(port, ''), { code: 'ECONNREFUSED' });
  });

  test('[MSH11] a port with two addresses is served on both, and on no other', async () => {
    await using mesh = new TestMesh(['127.0.0.3']);
    const port = await freePort();
    mesh.open('a', (await start('a')).port);
    mesh.routes(service(port, { address: '127.0.0.2', otherAddresses: ['127.0.0.1'] }));
    await served(mesh, port);
    assert.equal(await ask(port, 'x'), 'a:x');
    assert.equal(await ask(port, 'x', '127.0.0.2'), 'a:x');
    await assert.rejects(ask(port, '', '127.0.0.3'), { code: 'ECONNREFUSED' });
  });

  test('[MSH2] [MSH5] a task that refuses connections is skipped, and an answer arrives after the client has ended', async () => {
    await using mesh = new TestMesh(['127.0.0.1']);
    const port = await freePort();
    mesh.routes(service(port));
    mesh.open('dead', await freePort());
    mesh.open('one', (await start('one')).port);
    mesh.open('two', (await start('two')).port);
    await served(mesh, port);
    const answers = await Promise.all(Array.from({ length: 12 }, () => ask(port, 'hello')));
    assert.deepEqual(new Set(answers), new Set(['one:hello', 'two:hello']));
  });

  test('[MSH3] a connection is held until a task takes it, also one that only begins to listen', async () => {
    await using mesh = new TestMesh(['127.0.0.1']);
    const port = await freePort();
    mesh.routes(service(port));
    await served(mesh, port);
    const asked = Promise.all(Array.from({ length: 50 }, () => ask(port, 'early')));
    const later = await freePort();
    mesh.open('late', later);
    await start('late', later);
    assert.deepEqual(new Set(await asked), new Set(['late:early']));
  });

  test('[MSH4] a task that is to end keeps what it has and gets nothing new', async () => {
    await using mesh = new TestMesh(['127.0.0.1']);
    const port = await freePort();
    mesh.routes(service(port));
    const old = await start('old');
    mesh.open('old', old.port);
    await served(mesh, port);
    const taken = once(old.server, 'connection');
    const kept = connect({ port, host: '127.0.0.1', allowHalfOpen: true });
    kept.write('first ');
    await taken;
    await mesh.calls.call('drain', { taskIds: ['old'], waitMs: 0 });
    let isDrained = false;
    void mesh.calls
      .call('drain', { taskIds: ['old'], waitMs: TIMEOUT_MS })
      .then(() => (isDrained = true));
    mesh.open('new', (await start('new')).port);
    assert.equal(await ask(port, 'x'), 'new:x');
    kept.end('last');
    assert.equal(isDrained, false, 'it has a connection to answer');
    const [[data]] = await Promise.all([once(kept, 'data'), once(kept, 'end')]);
    await until('it has answered', TIMEOUT_MS, () => isDrained);
    assert.equal(String(data), 'old:first last');
  });

  test('[MSH6] a port that another program has says so, and is served once that lets go', async () => {
    await using mesh = new TestMesh(['127.0.0.1']);
    const other = await taskCalled('other');
    mesh.routes(service(other.port));
    await until('the reason', TIMEOUT_MS, () => mesh.ports.at(0)?.error === 'in use on this host');
    other.server.close();
    await served(mesh, other.port);
    mesh.routes(service(7946));
    await until('the reason', TIMEOUT_MS, () =>
      /reserved for cluster traffic/.test(mesh.ports.at(0)?.error ?? ''),
    );
    mesh.routes(service(await freePort(), { address: '192.0.2.1' }));
    const reason = 'this host has no address 192.0.2.1';
    await until('the reason', TIMEOUT_MS, () => mesh.ports.at(0)?.error === reason);
  });

  test('[MSH1] tasks of Docker Engines answer, where the engines publish the same port', async () => {
    await using mesh = new TestMesh(['127.0.0.1']);
    const port = await freePort();
    closing.push((await taskCalled('on the engine', port, '127.0.0.2')).server);
    mesh.open('here', (await start('here')).port);
    const tasks = [{ nodeId: 'engine', count: 2 }];
    mesh.routes({
      complete: true,
      nodes: [{ id: 'engine', engine: '127.0.0.2' }],
      services: [{ id: 's', ports: [{ published: port, target: 80 }], tasks }],
    });
    await served(mesh, port);
    const answers = [await ask(port, 'x'), await ask(port, 'x'), await ask(port, 'x')];
    assert.deepEqual(answers.filter((answer) => answer === 'on the engine:x').length, 2);
    assert.ok(answers.includes('here:x'));
  });

  test("[MSH20] an engine's own port is used while its companion is unreachable or has no task", async () => {
    await using mesh = new TestMesh(['127.0.0.1']);
    await using companion = new TestMesh([]);
    await mesh.identify(cluster, 'entry');
    await companion.identify(cluster, 'engine');
    companion.open('task', (await start('via the companion')).port);
    const [port, later] = [await freePort(), await freePort()];
    closing.push((await taskCalled('via the engine', port, '127.0.0.2')).server);
    mesh.routes({
      complete: true,
      nodes: [{ id: 'engine', engine: '127.0.0.2', companion: `127.0.0.1:${later}` }],
      services: [
        {
          id: 's',
          ports: [{ published: port, target: 80 }],
          tasks: [{ nodeId: 'engine', count: 1 }],
        },
      ],
    });
    await served(mesh, port);
    assert.equal(await ask(port, 'x'), 'via the engine:x');
    // The firewall opens.
    const target = Number((await companion.address()).split(':')[1]);
    const opening = createServer((socket) => {
      pipeline(socket, connect(target, '127.0.0.1'), socket, () => socket.destroy());
    });
    closing.push(opening.listen(later, '127.0.0.1'));
    await until(
      'the companion is used',
      TIMEOUT_MS,
      async () => (await ask(port, 'x')) === 'via the companion:x',
    );
    companion.gone('task');
    assert.equal(await ask(port, 'x'), 'via the engine:x');
  });

  test('[MSH5] large concurrent transfers arrive intact', async () => {
    await using mesh = new TestMesh(['127.0.0.1']);
    const port = await freePort();
    mesh.routes(service(port));
    mesh.open('one', (await start('one')).port);
    await served(mesh, port);
    const texts = Array.from({ length: 16 }, (_, at) => `<${at}>`.repeat(1 + 20_000 * at));
    const all = await Promise.all(texts.map((text) => ask(port, text)));
    for (const [at, text] of texts.entries()) assert.ok(all[at] === `one:${text}`, `text ${at}`);
  });

  test('[MSH2] a node that accepts and then says nothing is passed over', async (t) => {
    // With these limits out of reach, only the check for silence can end the attempt.
    for (const limit of ['answerMs', 'checkMs'])
      t.mock.property<Record<string, number>, string>(PEER, limit, 3_600_000);
    await using mesh = new TestMesh(['127.0.0.1']);
    await mesh.identify(cluster, 'entry');
    const silent = createServer((socket) => socket.on('error', () => undefined));
    silent.listen(0, '127.0.0.1');
    await once(silent, 'listening');
    closing.push(silent);
    const there = silent.address();
    assert.ok(typeof there === 'object' && there !== null);
    const port = await freePort();
    mesh.open('here', (await start('here')).port);
    mesh.routes({
      complete: true,
      nodes: [{ id: 'far', peer: `127.0.0.1:${there.port}` }],
      services: [
        { id: 's', ports: [{ published: port, target: 80 }], tasks: [{ nodeId: 'far', count: 5 }] },
      ],
    });
    await served(mesh, port);
    const answers = await Promise.all(Array.from({ length: 12 }, () => ask(port, 'x')));
    assert.deepEqual(new Set(answers), new Set(['here:x']));
  });

  test('[MSH7] tasks of another node answer, and a removed node is turned away', async () => {
    await using entry = new TestMesh(['127.0.0.1']);
    await using far = new TestMesh([]);
    await entry.identify(cluster, 'entry');
    await far.identify(cluster, 'far');
    const port = await freePort();
    const route = service(port);
    const tasks = [{ nodeId: 'far', count: 1 }];
    entry.routes({
      ...route,
      nodes: [{ id: 'far', peer: await far.address() }],
      services: [{ id: 's', ports: [{ published: port, target: 80, proxyProtocol: true }], tasks }],
    });
    far.open('there', (await start('there')).port);
    await served(entry, port);
    assert.match(await ask(port, 'hello'), /^there:\r\n\r\n\0\r\nQUIT\n!.*hello$/s);
    const texts = Array.from({ length: 64 }, (_, at) => `<${at}>`.repeat(1 + 40 * at));
    const all = await Promise.all(texts.map((text) => ask(port, text)));
    for (const [at, text] of texts.entries()) assert.ok(all[at]?.endsWith(text), `text ${at}`);
    far.routes({ complete: true, barredNodes: ['entry'] });
    const refused = ask(port, 'hello').then(assert.fail, () => 'reset');
    // Held for as long as another node might take it.
    entry.routes({ complete: true });
    await entry.mesh.close();
    assert.equal(await refused, 'reset');
  });

  test('[MSH5] a connection that a task on another node breaks off is broken off at the client', async () => {
    await using entry = new TestMesh(['127.0.0.1']);
    await using far = new TestMesh([]);
    await entry.identify(cluster, 'entry');
    await far.identify(cluster, 'far');
    const port = await freePort();
    entry.routes({
      complete: true,
      nodes: [{ id: 'far', peer: await far.address() }],
      services: [
        { id: 's', ports: [{ published: port, target: 80 }], tasks: [{ nodeId: 'far', count: 1 }] },
      ],
    });
    const task = createServer((socket) => {
      socket.on('error', () => undefined);
      socket.write('half');
      socket.once('data', () => socket.resetAndDestroy());
    });
    closing.push(task.listen(0, '127.0.0.1'));
    await once(task, 'listening');
    const address = task.address();
    far.open('there', typeof address === 'object' && address !== null ? address.port : 0);
    await served(entry, port);
    await assert.rejects(ask(port, 'hello'), { code: 'ECONNRESET' });
  });

  test('[MSH10] datagrams reach a task of another node and come back, and another task when that ends', async (t) => {
    await using entry = new TestMesh(['127.0.0.1']);
    await using far = new TestMesh([]);
    await entry.identify(cluster, 'entry');
    await far.identify(cluster, 'far');
    const port = await freePort();
    const ports = [{ published: port, target: 80, protocol: 1 }];
    entry.routes({
      complete: true,
      nodes: [{ id: 'far', peer: await far.address() }],
      services: [{ id: 's', ports, tasks: [{ nodeId: 'far', count: 1 }] }],
    });
    await served(entry, port);
    const echo = async (name: string): Promise<number> => {
      const socket = createSocket('udp4');
      t.after(() => socket.close());
      socket.on('message', (data, from) =>
        socket.send(`${name}:${data.toString()}`, from.port, from.address),
      );
      socket.bind(0, '127.0.0.1');
      await once(socket, 'listening');
      return socket.address().port;
    };
    const client = createSocket('udp4');
    t.after(() => client.close());
    /** A datagram may be lost on its way. */
    const emit = async (text: string): Promise<string> => {
      const signal = AbortSignal.timeout(1000);
      client.send(text, port, '127.0.0.1');
      return once(client, 'message', { signal }).then(
        ([data]) => String(data),
        () => 'lost',
      );
    };
    far.open('one', await echo('one'), 1);
    assert.equal(await emit('a'), 'one:a');
    assert.equal(await emit('b'), 'one:b');
    far.open('two', await echo('two'), 1);
    far.gone('one');
    await until('the other task answers', TIMEOUT_MS, async () => (await emit('c')) === 'two:c');
  });
});
