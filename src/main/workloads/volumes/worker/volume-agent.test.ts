/** A worker's reports and deletions, between a mock Docker Engine and the leader's services. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type ServerResponse } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { until } from '../../../../../test/support/until.ts';
import { MARKER_FILE, markerText } from '../../../../shared/model/data/volume-marker.ts';
import { Node } from '../../../../shared/wire/gen/objects.ts';
import { NodeStatusState } from '../../../../shared/wire/gen/types.ts';
import { VolumeMode, VolumeRecord } from '../../../../shared/wire/gen/volume_records.ts';
import { engineClient } from '../../../../shared/host/docker/client.ts';
import { FACTS } from '../../../../shared/model/nodes/facts.ts';
import { VolumeKeeper } from '../../../../workers/tasks/executors/docker/volumes/volume-keeper.ts';
import { openControlSocket } from '../../../cli/testing/control-socket.ts';
import { nodeWithDocker, runAnonymous } from '../../../commands/testing/anonymous-stack.ts';
import { silentLog } from '../../../log.ts';
import { Channel } from '../../../cluster/rpc/client.ts';
import { volumeRecords } from '../stored.ts';
import { ThreadVolumes } from './thread-volumes.ts';
import { VolumeAgent } from './volume-agent.ts';

/** Its volumes are directories. The first attempt to delete a volume finds it in use. */
async function mockEngine(t: TestContext, Labels = {}) {
  const directory = mkdtempSync(join(tmpdir(), 'skein-volumes-'));
  const root = join(directory, 'volumes');
  const markersDir = join(directory, 'markers');
  mkdirSync(root);
  mkdirSync(markersDir);
  const watchers: ServerResponse[] = [];
  const refused = new Set<string>();
  const server = createServer(({ method, url = '' }, response) => {
    const name = url.replace(/^\/volumes\/|\?.*/g, '');
    if (url === '/_ping') response.end('OK');
    else if (url.startsWith('/events')) {
      response.flushHeaders();
      watchers.push(response);
    } else if (url.startsWith('/containers')) response.end('[]');
    else if (method === 'GET') {
      const listed = readdirSync(root).map((Name) => ({
        Name,
        Driver: 'local',
        Labels,
        Mountpoint: join(root, Name, '_data'),
      }));
      response.end(JSON.stringify({ Volumes: listed }));
    } else if (refused.has(name)) {
      rmSync(join(root, name), { recursive: true });
      response.writeHead(204).end();
    } else {
      refused.add(name);
      response.writeHead(409).end();
    }
  });
  const socketPath = join(directory, 'engine.sock');
  await once(server.listen(socketPath), 'listening');
  const volumes = new ThreadVolumes((request) => keeper.answer(request));
  const keeper: VolumeKeeper = new VolumeKeeper(engineClient({ socketPath }), markersDir, () =>
    volumes.onChange(),
  );
  t.after(() => {
    keeper.close();
    server.close().closeAllConnections();
    rmSync(directory, { recursive: true });
  });
  const add = (name: string, record: string): void => {
    mkdirSync(join(root, name, '_data'), { recursive: true });
    writeFileSync(join(root, name, '_data', 'file'), Buffer.alloc(8192, 1));
    writeFileSync(join(root, name, MARKER_FILE), markerText({ record, epoch: 1 }));
    writeFileSync(join(markersDir, name), markerText({ record, epoch: 1 }));
    for (const watcher of watchers) watcher.write('{}\n');
  };
  return {
    agent: new VolumeAgent(volumes, silentLog, '/files'),
    add,
    unmark: (name: string) => rmSync(join(root, name, MARKER_FILE)),
    names: () => readdirSync(root),
    empty: (name: string) => rmSync(join(root, name, '_data', 'file')),
    keeper,
  };
}

test('[VAPI9] [VAPI11] a worker reports changes, and deletes only the data of the removed record', async (t) => {
  const { agent, add, unmark, names } = await mockEngine(t);
  await using socket = await openControlSocket({
    nodes: [Node.create({ id: 'manager', status: { state: NodeStatusState.READY } })],
  });
  using channel = new Channel({ to: 'socket', path: socket.path });
  const volumes = channel.service('Volumes');
  const session = new AbortController();
  const following = agent.follow(channel, session.signal);
  t.after(() => session.abort());
  for (const [name, marker] of [
    ['mine', 'mine'],
    ['taken', 'another'],
    ['replaced', 'replaced'],
  ] as const) {
    const record = VolumeRecord.create({
      name,
      mode: VolumeMode.FOLLOW,
      epoch: 1,
      home: { nodeId: 'manager' },
    });
    await socket.store.update((tx) => volumeRecords.create(tx, name, record));
    add(name, marker);
    await until(`the size of ${name} is reported`, 30_000, async () =>
      (await volumes.ListNamedVolumes({})).volumes.every(({ size }) => (size?.bytes ?? 0) >= 8192),
    );
  }
  assert.deepEqual(await volumes.Remove({ id: 'mine' }), { keptBecause: '', failed: false });
  assert.deepEqual(await volumes.Remove({ id: 'taken' }), {
    keptBecause: 'the volume there belongs to another record',
    failed: true,
  });
  unmark('replaced');
  assert.deepEqual(await volumes.Remove({ id: 'replaced' }), {
    keptBecause: 'the volume there was deleted and created again, and may hold other data',
    failed: true,
  });
  assert.deepEqual(names().toSorted(), ['replaced', 'taken']);
  session.abort();
  await following;
});

test('[VOL15] a worker reports whether a volume that it does not measure is empty', async (t) => {
  const { keeper, add, unmark, empty } = await mockEngine(t);
  const size = async () => (await keeper.answer({ op: 'list', withSizes: true })).volumes[0]?.bytes;
  add('photos', '');
  unmark('photos');
  assert.equal(await size(), -1);
  empty('photos');
  assert.equal(await size(), 0);
});

test('[VAPI24] adopt names the file that a copy of an anonymous volume lacks', async (t) => {
  const { agent, add, unmark } = await mockEngine(t);
  const name = 'a'.repeat(64);
  add(name, 'copied');
  unmark(name);
  await using socket = await openControlSocket({
    nodes: [Node.create({ id: 'manager', status: { state: NodeStatusState.READY } })],
  });
  using channel = new Channel({ to: 'socket', path: socket.path });
  const record = VolumeRecord.create({ name, mode: VolumeMode.FOLLOW, home: { nodeId: 'lost' } });
  await socket.store.update((tx) => volumeRecords.create(tx, 'copied', record));
  void agent.follow(channel, t.signal);
  await until('the file is named', 10_000, async () => {
    const adoption = channel.service('Volumes').Adopt({ id: 'copied', nodeId: 'manager' });
    await assert.rejects(adoption, /create the empty file skein-written beside/);
    return true;
  });
});

test('[VAPI23] adopt refuses a ready node whose Docker Engine has just frozen', async (t) => {
  const description = { engine: { plugins: [{ type: FACTS.mounts, name: 'paths' }] } };
  await using socket = await openControlSocket({
    nodes: [Node.create({ id: 'manager', description, status: { state: NodeStatusState.READY } })],
  });
  using channel = new Channel({ to: 'socket', path: socket.path });
  const frozen = new ThreadVolumes(async (_request, signal) => {
    await once(signal, 'abort');
    throw new Error('aborted');
  });
  void new VolumeAgent(frozen, silentLog, '/files').follow(channel, t.signal);
  await until('the engine is named as the cause', 30_000, async () => {
    const adoption = channel.service('Mounts').AdoptDirectory({ nodeId: 'manager', path: '/srv' });
    await assert.rejects(adoption, /its Docker Engine does not answer/);
    return true;
  });
});

test('[VAPI26] [VAPI9] an older leader is not asked again; without a leader, marked volumes count as held', async (t) => {
  const { agent, add } = await mockEngine(t);
  add('data', 'record');
  assert.deepEqual(await agent.held(), ['data']);
  assert.deepEqual(await agent.held(() => ['/state/file']), ['data', '/state/file']);
  await using socket = await openControlSocket({ hasVolumes: false });
  using channel = new Channel({ to: 'socket', path: socket.path });
  await agent.follow(channel, new AbortController().signal);
  assert.deepEqual(await agent.held(), []);
});

for (const [version, labels, expected] of [
  ['28.5.2', { 'com.docker.volume.anonymous': '' }, /^(?!.*prune)/],
  ['23.0.0', {}, /^(?!.*prune)/],
  ['20.10.24+dfsg1', {}, /^(?!.*volume move).*docker volume prune.*upgrade Docker/],
] as const) {
  test(`[ANON28] the warning about a prune follows from what a node with Docker ${version} reports`, async (t) => {
    const { agent, add } = await mockEngine(t, labels);
    await using socket = await openControlSocket({ nodes: [nodeWithDocker(version)] });
    using channel = new Channel({ to: 'socket', path: socket.path });
    const name = 'a'.repeat(64);
    const write = await runAnonymous(socket.store, 'shop_db');
    await write(name);
    add(
      name,
      socket.store.view((view) => volumeRecords.find(view, name)[0]?.id ?? assert.fail()),
    );
    const session = new AbortController();
    const following = agent.follow(channel, session.signal);
    t.after(() => session.abort());
    await until('the volume is reported', 30_000, async () =>
      (await channel.service('Volumes').ListNamedVolumes({})).volumes.some(({ size }) => size),
    );
    const actions = [{ service: 'shop_db', verb: 'remove' }];
    const { consequences } = await channel.service('Consequences').ListConsequences({ actions });
    assert.match(consequences.map(({ text }) => text).join(), expected);
    session.abort();
    await following;
  });
}
