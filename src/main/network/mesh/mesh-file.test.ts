import assert from 'node:assert/strict';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { until } from '../../../../test/support/until.ts';
import { NeighbourTask, NetworkChanges, RouteChanges } from '../../../shared/wire/gen/routes.ts';
import { silentLog } from '../../log.ts';
import { newDataKey } from '../../cluster/raft/log/cipher.ts';
import { MeshFile } from './mesh-file.ts';

const TIMEOUT_MS = 30_000;

const routes = (address: string, nodes = 1): RouteChanges =>
  RouteChanges.create({
    complete: true,
    nodes: Array.from({ length: nodes }, (_, at) => ({ id: `node${at}`, peer: '192.0.2.1:7947' })),
    services: [{ id: 's', name: 'admin', ports: [{ published: 9090, target: 80, address }] }],
    barredNodes: ['removed'],
  });
const TASK = NeighbourTask.create({ id: 't', places: [{ networkId: 'n', names: ['db'] }] });
const NETWORKS = NetworkChanges.create({
  complete: true,
  networks: ['n', 'alone'],
  machines: [{ networkId: 'n', id: 'm', address: '192.0.2.1', tasks: [TASK] }],
  virtualIps: {},
});

function setUp(t: TestContext) {
  const directory = mkdtempSync(join(tmpdir(), 'skein-mesh-file-'));
  t.after(() => rmSync(directory, { recursive: true, force: true }));
  const lines: string[] = [];
  const add = (_: unknown, text: string): void => void lines.push(text);
  const options = { directory, key: newDataKey(), log: { ...silentLog, info: add, warn: add } };
  const open = (isNewNode = true): Promise<MeshFile> => MeshFile.open({ ...options, isNewNode });
  return { directory, path: join(directory, 'mesh.bin'), lines, open };
}

test('[NODE30] routes, names and tunnel tables are restored, and stored encrypted', async (t) => {
  const { open, path, lines } = setUp(t);
  const file = await open();
  file.tables.mergeRoutes(routes('127.0.0.1'));
  file.tables.mergeNetworks(NETWORKS);
  file.tables.setNeighbours([TASK]);
  await file.close();
  assert.ok(!readFileSync(path).includes('admin'));
  const { tables } = await open(false);
  assert.deepEqual(RouteChanges.decode(tables.routes.complete()), routes('127.0.0.1'));
  assert.deepEqual(NetworkChanges.decode(tables.machines.complete()), NETWORKS);
  assert.deepEqual(tables.neighbours, [TASK]);
  assert.deepEqual([tables.portSource, tables.areMachinesRestored, lines], ['routes', true, []]);
  assert.deepEqual([tables.machines.has('alone'), tables.machines.has('other')], [true, false]);
});

test('[NODE30] a node remembers that its managers send no routes', async (t) => {
  const { open } = setUp(t);
  const file = await open();
  file.tables.mergeNetworks(NETWORKS);
  file.tables.noRoutes();
  await file.close();
  const { tables } = await open();
  assert.deepEqual([tables.portSource, tables.routes.isLoaded], ['tasks', false]);
  assert.ok(!tables.machines.has('n'));
});

test('[NODE34] a missing or corrupt file is logged, and replaced by the next routes', async (t) => {
  const { open, path, lines } = setUp(t);
  const file = await open(false);
  assert.match(lines.splice(0).join(), /^no saved routes/);
  file.tables.mergeRoutes(routes(''));
  await file.close();
  const good = readFileSync(path);
  for (const bad of [Buffer.alloc(0), good.subarray(0, -1), good.with(30, ~good.readUInt8(30))]) {
    writeFileSync(path, bad);
    const again = await open();
    assert.match(lines.splice(0).join(), /^cannot read the saved routes/);
    assert.ok(!again.tables.routes.isLoaded);
    again.tables.mergeRoutes(routes(''));
    await again.close();
    assert.ok((await open()).tables.routes.isLoaded);
  }
});

test('[NODE35] large tables are written rarely, but a new address of a port at once', async (t) => {
  const { open, path } = setUp(t);
  const file = await open();
  const encode = t.mock.method(file.tables, 'encode');
  file.tables.mergeRoutes(routes('', 200_000));
  await until('the first write', TIMEOUT_MS, () => existsSync(path));
  for (let at = 0; at < 100; at += 1) {
    file.tables.mergeNetworks(NETWORKS);
    await new Promise(setImmediate);
  }
  assert.equal(encode.mock.callCount(), 1);
  file.tables.mergeRoutes(routes('127.0.0.1'));
  await until('the address is stored', TIMEOUT_MS, async () => {
    const { tables } = await open();
    return tables.routes.services.get('s')?.ports[0]?.address === '127.0.0.1';
  });
  await file.close();
});

test('[NODE30] a write that fails is logged once and retried', async (t) => {
  const { open, directory, path, lines } = setUp(t);
  const file = await open();
  const encode = t.mock.method(file.tables, 'encode');
  rmSync(directory, { recursive: true });
  file.tables.mergeRoutes(routes(''));
  await until('a second attempt', TIMEOUT_MS, () => encode.mock.callCount() > 1);
  mkdirSync(directory);
  await until('it is written', TIMEOUT_MS, () => existsSync(path));
  await file.close();
  assert.deepEqual(lines, ['cannot save the routes; retrying']);
});
