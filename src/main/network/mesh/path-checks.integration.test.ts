import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { test } from 'node:test';
import { freePort } from '../../../../test/support/cluster.ts';
import { Node } from '../../../shared/wire/gen/objects.ts';
import { SilentPath } from '../../../shared/wire/gen/routes.ts';
import { NodeSpecAvailability } from '../../../shared/wire/gen/specs.ts';
import { NodeStatusState } from '../../../shared/wire/gen/types.ts';
import type { Init } from '../../../shared/wire/runtime.ts';
import { openMemoryStore } from '../../cluster/store/testing/memory-log.ts';
import { realEnv } from '../../env.ts';
import { PathTargets } from './core/path-targets.ts';
import { PathChecks } from './path-checks.ts';

const PLUGINS = { Runtime: 'docker', Mesh: '7947', HostAddress: '192.0.2.1' };

const nodeOf = (
  id: string,
  plugins: Record<string, string> = PLUGINS,
  rest: Init<Node> = {},
): Node =>
  Node.create({
    id,
    status: { state: NodeStatusState.READY, addr: '192.0.2.1' },
    description: {
      engine: { plugins: Object.entries(plugins).map(([type, name]) => ({ type, name })) },
    },
    ...rest,
  });

async function leaderOf(nodes: readonly Node[], managers: readonly string[]) {
  const { store } = openMemoryStore(realEnv);
  for (const node of nodes) await store.update((tx) => tx.nodes.create(node));
  const targets = new PathTargets(() =>
    managers.map((nodeId) => ({ peer: { nodeId, addr: '[2001:db8::1]:2377' }, weight: 1 })),
  );
  return (id: string) => store.view((view) => targets.list(id, view, 0));
}

test('[PEER9] a node checks the ports that it may need, also without services', async () => {
  const list = await leaderOf(
    [
      nodeOf('manager'),
      nodeOf('worker'),
      nodeOf('drained', PLUGINS, { spec: { availability: NodeSpecAvailability.DRAIN } }),
      nodeOf('stopped', { ...PLUGINS, ManagerStopped: 'disk full' }),
      nodeOf('down', PLUGINS, { status: { state: NodeStatusState.DOWN } }),
      nodeOf('restarting', PLUGINS, { status: { state: NodeStatusState.DISCONNECTED } }),
      nodeOf('engine', {}),
      nodeOf('no-executor', { ...PLUGINS, Runtime: 'none' }),
      nodeOf('lost-address', { ...PLUGINS, AddressLost: 'lost' }),
      nodeOf('listens-on-loopback', { Runtime: 'docker', Mesh: '7947' }),
      nodeOf('joined-on-loopback', { ...PLUGINS, Mesh: '127.0.0.1:7947' }),
      nodeOf('bad-port', { ...PLUGINS, Mesh: '99999' }),
    ],
    ['manager', 'drained', 'stopped', 'down', 'restarting', 'engine'],
  );
  const portsOf = (id: string) =>
    list(id)
      .targets.map(({ peerId, port }) => `${peerId}:${port}`)
      .join(' ');
  assert.equal(portsOf('worker'), 'manager:2377 drained:2377 manager:7947 stopped:7947');
  assert.equal(portsOf('manager'), 'drained:2377 stopped:7947 worker:7947');
  assert.equal(list('worker').targets[0]?.host, '2001:db8::1');
});

test('[PEER9] the checks of one host stay below the six connections in 30 seconds of "ufw limit"', async () => {
  const list = await leaderOf([nodeOf('manager'), nodeOf('worker')], ['manager']);
  const { targets, periodMs } = list('worker');
  assert.equal(targets.length, 2);
  assert.ok(targets.length * (Math.floor(30_000 / periodMs) + 1) < 6);
});

for (const size of [17, 200, 3000]) {
  test(`[PEER10] each of ${size} nodes sends and receives a bounded number of checks`, async () => {
    const ids = Array.from({ length: size }, (_, at) => `n${at}`);
    const list = await leaderOf(
      ids.map((id) => nodeOf(id)),
      ids.slice(0, 5),
    );
    const checks = ids.flatMap((id) => {
      const { targets, periodMs } = list(id);
      assert.ok(targets.length <= 16 + 5 && periodMs >= 10_000);
      return targets.map((target) => ({ ...target, perSecond: 1000 / periodMs }));
    });
    const byPort = Map.groupBy(checks, ({ peerId, port }) => `${peerId}:${port}`);
    assert.equal(byPort.size, size + 5);
    for (const [name, received] of byPort) {
      assert.equal(received.length, name.endsWith(':2377') ? size - 1 : 16);
      assert.ok(received.reduce((sum, { perSecond }) => sum + perSecond, 0) < 21);
    }
  });
}

test('[PEER11] a port that keeps only its open connections is reported, until it accepts a new one', async (t) => {
  const target = { peerId: 'b', host: '127.0.0.1', port: await freePort() };
  const server = createServer((socket) => socket.resume());
  const listen = () => once(server.listen(target), 'listening');
  await listen();
  const old = connect(target);
  t.after(() => {
    old.destroy();
    server.close();
  });
  await once(server, 'connection');
  const checks = new PathChecks(() => undefined);
  const after = async (rounds: number, targets = [target]) => {
    for (let round = 0; round < rounds; round += 1) await checks.check(targets);
    return checks.addTo([]);
  };
  server.close();
  assert.deepEqual(await after(1), []);
  await after(1, []);
  assert.deepEqual(await after(1), [], 'the node has restarted in between');
  assert.deepEqual(await after(1), [SilentPath.create(target)]);
  const silent = [SilentPath.create({ ...target, isHostSilent: true })];
  assert.deepEqual(checks.addTo(silent), silent);
  await listen();
  assert.deepEqual(await after(1), []);
});
