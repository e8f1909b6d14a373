/** An entry node with a task of its own, and a task on another node. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import { text } from 'node:stream/consumers';
import { test, type TestContext } from 'node:test';
import { TestEdge } from '../../../test/support/edge.ts';
import { TIMEOUT_MS } from '../../../test/support/mesh.ts';
import { until } from '../../../test/support/until.ts';
import { testCluster } from '../../main/cluster/ca/testing/identities.ts';
import { LOAD_REPORT } from '../../shared/host/peers/http/load.ts';
import { PEER } from '../../shared/host/peers/peer-limits.ts';

const cluster = await testCluster();
const options = { timeout: 3 * TIMEOUT_MS };

/** The response ends when the request does. */
const named =
  (name: string, status = 200): RequestListener =>
  (request, response) => {
    response.writeHead(status).write(name);
    request.resume().on('end', () => response.end());
  };

async function setUp(t: TestContext, listener: RequestListener) {
  // On a busy host the other node could seem silent, and would be avoided.
  t.mock.property<Record<string, number>, string>(PEER, 'silenceMs', TIMEOUT_MS);
  const edge = await TestEdge.start(cluster, { place: 'another node' });
  t.after(() => edge[Symbol.asyncDispose]());
  const farPort = await edge.listen(createServer(named('far')));
  edge.targets({ a: farPort });
  const client = edge.client('HTTP/2');
  const fetch = async (): Promise<string> => (await client.fetch('/')).text;
  assert.equal(await fetch(), 'far');
  const server = createServer(listener);
  const port = await edge.listen(server);
  const targets = [{ taskId: 'b', serviceId: 's', target: 80, host: '127.0.0.1', port }];
  const update = (): void => edge.handle({ t: 'targets', targets });
  update();
  /** Who gets requests that all stay in progress. The backends are updated between them. */
  const overlapping = async (count: number): Promise<string[]> => {
    const open = [];
    while (open.length < count) {
      const { upload, response } = client.open('/', { method: 'POST' });
      upload.write('begun');
      open.push({ upload, name: text((await response).body) });
      update();
    }
    for (const { upload } of open) upload.end();
    return Promise.all(open.map(({ name }) => name));
  };
  return { edge, client, server, fetch, overlapping, port, farPort };
}

test(
  '[EDG70] requests stay on their node until they overlap, also across updates',
  options,
  async (t) => {
    const { fetch, overlapping } = await setUp(t, named('near'));
    for (let round = 0; round < 2; round += 1) {
      assert.deepEqual([await fetch(), await fetch()], ['near', 'near']);
      assert.deepEqual(await overlapping(4), ['near', 'far', 'near', 'far']);
    }
  },
);

test("[EDG73] the requests of another node's own clients count too", options, async (t) => {
  t.mock.property<Record<string, number>, string>(LOAD_REPORT, 'validMs', options.timeout);
  const { edge, overlapping, port, farPort } = await setUp(t, named('near'));
  edge.peer.mesh.handle([{ t: 'busy', endpoints: [[`a 80 127.0.0.1 ${farPort}`, 2]] }]);
  assert.deepEqual(await overlapping(6), ['near', 'far', 'near', 'near', 'near', 'far']);
  const reported = () => edge.received.findLast((message) => message.t === 'busy')?.endpoints;
  await until(
    'its own are reported',
    TIMEOUT_MS,
    () => new Map(reported()).get(`b 80 127.0.0.1 ${port}`) === 3,
  );
});

test('[EDG71] a local task that responds with errors gets only its share', options, async (t) => {
  const { fetch } = await setUp(t, named('near', 500));
  for (const expected of ['near', 'far', 'near', 'far']) assert.equal(await fetch(), expected);
});

test(
  '[EDG71] after a client has given up on the local task, its next request goes elsewhere',
  options,
  async (t) => {
    const { client, server, fetch } = await setUp(t, () => undefined);
    const { upload, response } = client.open('/', { method: 'POST' });
    const [, unanswered] = await once(server, 'request');
    upload.destroy(new Error('the user has cancelled'));
    await Promise.all([once(unanswered, 'close'), assert.rejects(response)]);
    assert.equal(await fetch(), 'far');
  },
);
