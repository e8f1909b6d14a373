/** From the nodes' reports of silent paths to the problem, in virtual time. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FACTS } from '../../../../shared/model/nodes/facts.ts';
import { NODE_MESSAGE } from '../../../../shared/model/nodes/node-status.ts';
import { Node } from '../../../../shared/wire/gen/objects.ts';
import { ListPortsResponse, SilentPath } from '../../../../shared/wire/gen/routes.ts';
import { NodeStatusState } from '../../../../shared/wire/gen/types.ts';
import { LeaderLab } from '../../../orchestration/leader/testing/lab.ts';
import { PathReports } from '../../../network/mesh/core/path-reports.ts';
import { brokenPaths } from './paths.ts';
import { labContext } from '../testing/context.ts';

const { READY, DOWN, DISCONNECTED } = NodeStatusState;
const MESH = SilentPath.create({ peerId: 'c', host: '192.0.2.3', port: 7947 });
const TUNNEL = { ...MESH, peerId: 'engine-c', isTunnel: true };

async function setUp() {
  const lab = new LeaderLab();
  const context = labContext(lab);
  const reports = new PathReports();
  for (const id of ['a', 'b', 'c']) {
    const description = {
      hostname: id,
      engine: { plugins: [{ type: FACTS.host, name: `engine-${id}` }] },
    };
    await lab.write((tx) =>
      tx.nodes.create(Node.create({ id, description, status: { state: READY } })),
    );
  }
  await lab.pass(10_000);
  const source = brokenPaths({
    ...context,
    call: ({ write }) => {
      const paths = context.store.view((view) => reports.list(view, context.nowMs()));
      return write(ListPortsResponse.encode({ nodes: [], brokenPaths: paths }));
    },
  });
  return {
    report: (id: string, ...paths: SilentPath[]) => reports.set(id, paths, context.nowMs()),
    rejoin: (id: string) =>
      lab.write((tx) => {
        const { description } = tx.nodes.get(id) ?? assert.fail();
        tx.nodes.create(Node.create({ id: 'new', description, status: { state: READY } }));
      }),
    silentHosts: () => [...context.store.view((view) => reports.silentHosts(view))],
    setStatus: (id: string, state: NodeStatusState, message = '') =>
      lab.write((tx) =>
        tx.nodes.update({
          ...(tx.nodes.get(id) ?? assert.fail()),
          status: { state, message, addr: '' },
        }),
      ),
    after: async (ms: number) => {
      await lab.pass(ms);
      return (await source.read()).found.map(
        ({ name, reason }) => `${name}: ${reason.split('. ')[0]}`,
      );
    },
  };
}

test('[PEER6] a path that stays silent is a problem that names both ends and the port', async () => {
  const { report, after, setStatus } = await setUp();
  report('a', TUNNEL);
  report('b', TUNNEL, MESH);
  assert.deepEqual(await after(3000), []);
  const expected = [
    'c: a, b cannot reach its containers through UDP port 7947 of 192.0.2.3; b cannot reach TCP port 7947 of 192.0.2.3',
  ];
  assert.deepEqual(await after(4000), expected);
  report('a');
  report('b');
  await setStatus('c', READY);
  assert.deepEqual(await after(1000), expected, 'a new leader has no reports yet');
  assert.deepEqual(await after(6000), []);
});

test('[PEER6] a path from or to a node that is down or restarts is no problem of its own', async () => {
  const { report, after, setStatus } = await setUp();
  report('a', MESH);
  await setStatus('c', DISCONNECTED, NODE_MESSAGE.restarting);
  assert.deepEqual(await after(20_000), []);
  await setStatus('c', DOWN);
  assert.deepEqual(await after(20_000), []);
  await setStatus('c', READY);
  assert.deepEqual(await after(2000), []);
  await setStatus('a', DOWN);
  assert.deepEqual(await after(20_000), []);
});

test('[PEER6] a host that may be off, or has just come back, gets no advice about firewalls', async () => {
  const { report, after, setStatus } = await setUp();
  await setStatus('c', NodeStatusState.UNKNOWN);
  report('a', MESH);
  assert.deepEqual(await after(20_000), []);
  await setStatus('c', DOWN, NODE_MESSAGE.hostShutdown);
  assert.deepEqual(await after(20_000), []);
  await setStatus('c', READY);
  assert.deepEqual(await after(50_000), []);
  assert.deepEqual(await after(15_000), ['c: a cannot reach TCP port 7947 of 192.0.2.3']);
});

test('[PEER6] the old node of a host that has joined again is named as such', async () => {
  const { report, after, setStatus, rejoin } = await setUp();
  await setStatus('c', NodeStatusState.UNKNOWN);
  await rejoin('c');
  report('new', MESH);
  assert.match((await after(7000)).join(), /^c: its host has joined again/);
});

test('[HBT11] a host counts as silent only if two ready nodes say so', async () => {
  const { report, silentHosts, setStatus } = await setUp();
  report('a', { ...MESH, isHostSilent: true }, { ...TUNNEL, isHostSilent: true });
  report('b', MESH);
  assert.deepEqual(silentHosts(), []);
  report('b', { ...TUNNEL, isHostSilent: true });
  assert.deepEqual(silentHosts(), ['c']);
  await setStatus('b', DOWN);
  assert.deepEqual(silentHosts(), []);
});

test('[PEER6] a node that reaches none of the others is the only problem', async () => {
  const { report, after } = await setUp();
  report('a', TUNNEL, { ...TUNNEL, peerId: 'engine-b' });
  assert.deepEqual(await after(7000), ['a: it cannot reach b, c through UDP port 7947']);
});
