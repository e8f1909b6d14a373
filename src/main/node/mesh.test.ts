/** The mesh thread dies, and another serves the same ports. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { test } from 'node:test';
import type { MeshPort } from '../../shared/lanes/mesh.ts';
import { NO_PORT_OPTIONS } from '../../shared/model/port-options.ts';
import { RouteChanges } from '../../shared/wire/gen/routes.ts';
import { freePort } from '../../../test/support/cluster.ts';
import { until } from '../../../test/support/until.ts';
import { testCluster } from '../ca/testing/identities.ts';
import { readIdentity } from '../ca/security-context.ts';
import { silentLog } from '../log.ts';
import { Role } from '../rpc/authorise.ts';
import { MeshThread } from './mesh.ts';

const PATIENCE_MS = 30_000;

async function answerOf(port: number): Promise<string> {
  const socket = connect({ port, host: '127.0.0.1' });
  const [data] = await once(socket, 'data', { signal: AbortSignal.timeout(PATIENCE_MS) });
  socket.destroy();
  return String(data);
}

test('ports are served again by the successor of a thread that was killed', async (t) => {
  const task = createServer((socket) => void socket.end('here'));
  task.listen(0, '127.0.0.1');
  t.after(() => task.close());
  await once(task, 'listening');
  const address = task.address();
  assert.ok(typeof address === 'object' && address !== null);
  const cluster = await testCluster();
  const identity = readIdentity(await cluster.member('node', Role.WORKER), Date.now());
  let told: readonly MeshPort[] = [];
  const thread = new MeshThread({
    publish: ['127.0.0.1'],
    listen: { host: '127.0.0.1', port: 0 },
    identity: () => identity,
    log: silentLog,
    onPorts: (ports) => (told = ports),
  });
  await thread.start();
  t.after(() => thread.stop());
  const published = await freePort();
  const ports = [{ published, target: 80 }];
  thread.routes(RouteChanges.create({ complete: true, services: [{ id: 's', ports }] }));
  const local = {
    target: 80,
    protocol: 0,
    host: '127.0.0.1',
    port: address.port,
    published,
    options: NO_PORT_OPTIONS,
  };
  thread.open([{ taskId: 't', serviceId: 's', ports: [local] }]);
  const isServed = (): boolean => told.some(({ error }) => error === '');
  await until('the port is served', PATIENCE_MS, isServed);
  assert.equal(await answerOf(published), 'here');

  told = [];
  await thread.kill();
  await until('it is served again', PATIENCE_MS, isServed);
  assert.equal(await answerOf(published), 'here');
  await thread.drain(['t'], 0);
  assert.ok(thread.isOpen('t'), 'it may have connections still');
  thread.gone(['t']);
  assert.ok(!thread.isOpen('t'));
});
