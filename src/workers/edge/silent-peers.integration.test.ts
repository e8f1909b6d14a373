/** Requests for the tasks of a node whose packets stop arriving. */
import assert from 'node:assert/strict';
import { createServer as createHttpServer } from 'node:http';
import { connect, createServer, type Socket } from 'node:net';
import { test, type TestContext } from 'node:test';
import { TestEdge } from '../../../test/support/edge.ts';
import { VERSIONS } from '../../../test/support/https-client.ts';
import { TestMesh, TIMEOUT_MS } from '../../../test/support/mesh.ts';
import { until } from '../../../test/support/until.ts';
import { testCluster } from '../../main/cluster/ca/testing/identities.ts';
import { PEER } from '../../shared/host/peers/peer-limits.ts';

const options = { timeout: 3 * TIMEOUT_MS };

/** An entry node, and a node with one task behind a link that can hold its responses back. */
async function setUp(t: TestContext) {
  // Only the checks for silence can end an attempt.
  t.mock.property<Record<string, number>, string>(PEER, 'checkMs', 3_600_000);
  const cluster = await testCluster();
  const edge = await TestEdge.start(cluster, { place: 'another node', limits: { holdMs: 0 } });
  t.after(() => edge[Symbol.asyncDispose]());
  await edge.task((_request, response) => response.end('far'));
  await edge.peer.calls.call('finish', 'none');
  const meshPort = Number((await edge.peer.address()).split(':')[1]);
  const sockets: Socket[] = [];
  let isCut = false;
  const link = createServer((near) => {
    const far = connect(meshPort, '127.0.0.1').on('error', () => near.destroy());
    near
      .on('error', () => far.destroy())
      .pipe(far)
      .pipe(near);
    sockets.push(near.on('close', () => far.destroy()));
    if (isCut) near.cork();
  });
  const nodes = [{ id: 'peer', peer: `127.0.0.1:${await edge.listen(link)}`, engine: '' }];
  const tasks = [{ nodeId: 'peer', count: 1 }];
  edge.update({ backends: { services: [{ id: 's', ports: [{ target: 80 }], tasks }], nodes } });
  const port = await edge.listen(
    createHttpServer(({ url }, response) =>
      url === '/endless' ? response.flushHeaders() : response.end('near'),
    ),
  );
  const client = edge.client(VERSIONS[0]);
  return {
    cluster,
    edge,
    nodes,
    fetch: async (body?: string) =>
      (await client.fetch('/', body === undefined ? {} : { body })).text,
    suspicions: () => edge.received.filter(({ t: type }) => type === 'suspect').length,
    addLocalTask: () =>
      edge.handle({
        t: 'targets',
        targets: [{ taskId: 'b', serviceId: 's', target: 80, host: '127.0.0.1', port }],
      }),
    /** An idle local task would get every request. */
    occupyLocalTask: async () => {
      const { upload, response } = edge.client(VERSIONS[0]).open('/endless');
      upload.end();
      (await response).body.on('error', () => undefined);
    },
    cut: (yes: boolean) => {
      isCut = yes;
      for (const socket of sockets) socket[yes ? 'cork' : 'uncork']();
    },
  };
}

test(
  '[PEER4] a POST is not lost to a node that never completes the connection',
  options,
  async (t) => {
    const { fetch, cut, addLocalTask, occupyLocalTask } = await setUp(t);
    cut(true);
    addLocalTask();
    await occupyLocalTask();
    assert.deepEqual([await fetch('1'), await fetch('2')], ['near', 'near']);
  },
);

test(
  '[PEER4] a request waits for a silent node until another task can take it',
  options,
  async (t) => {
    const { fetch, cut, addLocalTask, suspicions } = await setUp(t);
    assert.equal(await fetch(), 'far');
    for (const [repair, expected] of [
      [() => cut(false), 'far'],
      [addLocalTask, 'near'],
    ] as const) {
      cut(true);
      const [before, waiting] = [suspicions(), fetch()];
      await until('the node has been silent twice', TIMEOUT_MS, () => suspicions() >= before + 2);
      repair();
      assert.equal(await waiting, expected);
    }
  },
);

test(
  '[PEER4] a node that is known to be silent gets only the requests that no other task can take',
  options,
  async (t) => {
    const { edge, fetch, addLocalTask, occupyLocalTask } = await setUp(t);
    edge.handle({ t: 'silentPeers', nodeIds: ['peer'] });
    assert.equal(await fetch(), 'far');
    addLocalTask();
    await occupyLocalTask();
    assert.deepEqual([await fetch(), await fetch(), await fetch()], ['near', 'near', 'near']);
  },
);

test(
  '[PEER1] the mesh finds a silent node without traffic, and sees it return',
  options,
  async (t) => {
    const { cluster, nodes, cut } = await setUp(t);
    await using mesh = new TestMesh([]);
    await mesh.identify(cluster, 'entry');
    const silent = () => mesh.received.findLast((message) => message.t === 'silentPaths')?.paths;
    cut(true);
    mesh.mesh.handle([{ t: 'routedNodes', nodes }]);
    const { peerId, isHostSilent } = await until('it is silent', TIMEOUT_MS, () => silent()?.[0]);
    assert.deepEqual([peerId, isHostSilent], ['peer', false]);
    cut(false);
    await until('it responds', TIMEOUT_MS, () => silent()?.length === 0);
  },
);
