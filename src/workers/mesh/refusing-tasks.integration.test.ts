import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { freePort } from '../../../test/support/cluster.ts';
import {
  ask,
  served,
  service,
  taskCalled,
  TestMesh,
  TIMEOUT_MS,
} from '../../../test/support/mesh.ts';
import { until } from '../../../test/support/until.ts';
import { shortenSleeps } from '../../../test/support/virtual-time.ts';
import { HOLD_MS } from '../../shared/host/peers/hold.ts';
import { NO_PORT_OPTIONS } from '../../shared/model/networks/port-options.ts';
import { RefusingTasks } from './refusing-tasks.ts';

test('[MSH3] [MSH61] a port reports its task that refuses connections', async (t) => {
  shortenSleeps(t, HOLD_MS);
  await using mesh = new TestMesh(['127.0.0.1']);
  const port = await freePort();
  mesh.routes(service(port, { holdSeconds: 1 }));
  await served(mesh, port);
  mesh.open('dead', await freePort());
  await assert.rejects(ask(port, ''));
  await until('the report', 3 * TIMEOUT_MS, () => mesh.ports[0]?.refusingTasks === 1);
});

test('[MSH61] a port counts as refusing only if all ports of its task refuse, or if it has worked before', async () => {
  const [unused, used] = [await freePort(), await freePort()];
  const common = { protocol: 0, host: '127.0.0.1', published: 0, options: NO_PORT_OPTIONS };
  const ports = [unused, used].map((port) => ({ ...common, port, target: port }));
  const [first = assert.fail()] = ports;
  const tasks = new RefusingTasks({ portsOf: () => ports }, () => sleep(10));
  const checked = tasks.dialled('t', first, false);
  assert.equal(tasks.has('t', first), false);
  await until('it counts', TIMEOUT_MS, () => tasks.has('t', first));
  await using _ = (await taskCalled('t', used)).server;
  await checked;
  assert.equal(tasks.has('t', first), false);
  await tasks.dialled('t', first, false);
  assert.equal(tasks.has('t', first), false);
  await tasks.dialled('t', first, true);
  const rechecked = tasks.dialled('t', first, false);
  await until('the closed port counts', TIMEOUT_MS, () => tasks.has('t', first));
  assert.equal(tasks.has('t', { ...first, target: used }), false);
  tasks.close();
  await rechecked;
});
