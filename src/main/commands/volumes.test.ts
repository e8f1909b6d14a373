/** `skein volume`, and what other commands report about volumes. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { withEngineOutage } from '../../shared/model/nodes/engine-outage.ts';
import { FACTS } from '../../shared/model/nodes/facts.ts';
import { Node } from '../../shared/wire/gen/objects.ts';
import { ManagerFeatures } from '../../shared/wire/gen/operations.ts';
import { NodeSpecAvailability } from '../../shared/wire/gen/specs.ts';
import { NodeDescription, NodeStatusState } from '../../shared/wire/gen/types.ts';
import {
  VolumeMode,
  VolumeRecord,
  VolumeRecordState,
} from '../../shared/wire/gen/volume_records.ts';
import type { Init } from '../../shared/wire/runtime.ts';
import { FakeTerminal, openControlSocket } from '../cli/testing/control-socket.ts';
import { volumeRecords } from '../workloads/volumes/stored.ts';
import {
  fails,
  lines,
  ready,
  run,
  socket,
  specOf,
  startTask,
  useCluster,
} from './testing/typed.ts';

const UP = { nodeId: 'node1', hostname: 'm1' };
const DOWN = { nodeId: 'node2', hostname: 'w1' };

function addRecord(id: string, name: string, init: Init<VolumeRecord> = {}): Promise<void> {
  const defaults = {
    name,
    source: name,
    mode: VolumeMode.FOLLOW,
    state: VolumeRecordState.BOUND,
    epoch: 1,
    home: UP,
  };
  return socket.store.update((tx) =>
    volumeRecords.create(tx, id, VolumeRecord.create({ ...defaults, ...init })),
  );
}

const setState = (nodeId: string, state: NodeStatusState) =>
  socket.store.update((tx) => {
    const node = tx.nodes.get(nodeId) ?? assert.fail();
    tx.nodes.update({ ...node, status: { ...node.status, state } });
  });

const availability = () => socket.store.view((view) => view.nodes.get('node1')?.spec.availability);

const file = (volume: string, deploy = '{}'): FakeTerminal =>
  new FakeTerminal({
    input: `services: { db: { image: postgres, command: [x], volumes: ["data:/data"], deploy: ${deploy} } }\nvolumes: { data: ${volume} }`,
  });
const deploy = (stack: string): readonly string[] => [
  '-d',
  '--resolve-image',
  'never',
  '-c',
  '-',
  stack,
];
const deployNfs = async (volume: string, ...flags: string[]): Promise<string> =>
  (await run('stack:deploy', [...deploy('nfs'), ...flags], file(volume))).stderr;
const listed = (name: string): Promise<readonly string[]> =>
  lines(
    'volume:ls',
    '-f',
    `name=${name}`,
    '--format',
    '{{.Name}},{{.Node}},{{.Mode}},{{.UsedBy}},{{.State}}',
  );

describe('volume commands', () => {
  useCluster();

  test('[VAPI8] ls shows records, volumes without one, and unused modes', async () => {
    await run('stack:deploy', deploy('ls'), file('{}'));
    await addRecord('r1', 'ls_down', { home: DOWN });
    await run('volume:update', ['--mode', 'pinned', 'ls_later']);
    assert.deepEqual(await listed('ls_'), [
      'ls_data,,per-node,ls_db,untracked',
      'ls_down,w1,follow,,node-down',
      'ls_later,,pinned,,new',
    ]);
    await fails('volume:reset', ['--yes', 'ls_data'], /does not track where its data is/);
    await fails('volume:rm', ['--yes', 'ls_data'], /mounted by service ls_db/);
    await fails('volume:update', ['--mode', 'follow', 'a/b'], /is not a volume name/);
    await fails('volume:update', ['--mode', 'follow', '{{.Nope'], /is not a valid template/);
    await run('volume:rm', ['ls_later']);
    await fails('volume:inspect', ['ls_later'], /volume "ls_later" not found/);
  });

  test('[VAPI6] namesakes are selected by node, and changes need confirmation', async () => {
    await addRecord('r2', 'twin');
    await addRecord('r3', 'twin', { home: DOWN });
    assert.deepEqual(await lines('volume:ls', '-q', '-f', 'name=twin'), ['twin@m1', 'twin@w1']);
    await fails('volume:inspect', ['twin'], /ambiguous; use one of twin@m1, twin@w1/);
    await fails('volume:reset', ['twin@w1'], /Add --yes/);
    await fails('volume:rm', ['twin@w1'], /Add --yes/);
    await fails('volume:adopt', ['twin@w1', 'm1'], /Add --yes/);
    await run('volume:reset', ['--yes', 'twin@w1']);
    await setState(DOWN.nodeId, NodeStatusState.READY);
    await run('volume:adopt', ['--yes', 'r3', 'w1']);
    await setState(DOWN.nodeId, NodeStatusState.DOWN);
    assert.deepEqual(await lines('volume:inspect', '--format', '{{.Node}} {{.Epoch}}', 'twin@w1'), [
      'w1 3',
    ]);
    assert.deepEqual(await lines('complete', '--', 'volume', 'rm', 'tw'), ['twin@m1', 'twin@w1']);
    assert.deepEqual(await lines('complete', '--', 'volume', 'adopt', '--yes', 'twin@m1', 'w'), [
      'w1',
    ]);
  });

  test('[VAPI23] adopt refuses a node that is down, or that is not yet known to be', async () => {
    const engine = { plugins: [{ type: FACTS.mounts, name: 'paths' }] };
    const description = { hostname: 'silent', engine };
    await socket.store.update((tx) =>
      tx.nodes.create(Node.create({ id: 'silent', description, status: ready })),
    );
    await addRecord('serving', 'serving');
    for (const data of ['serving', '/srv/db']) {
      await fails('volume:adopt', ['--yes', data, 'w1'], /on node w1: the node is down/);
      await fails('volume:adopt', ['--yes', data, 'silent'], /the node is not connected/);
    }
    await socket.store.update((tx) => tx.nodes.remove('silent'));
  });

  test('[VAPI23] adopt refuses a node whose Docker Engine is down', async () => {
    const outage = { reason: 'no response', isLost: false };
    const description = withEngineOutage(NodeDescription.create({ hostname: 'frozen' }), outage);
    const status = { state: NodeStatusState.UNKNOWN };
    await socket.store.update((tx) =>
      tx.nodes.create(Node.create({ id: 'frozen', description, status })),
    );
    await fails(
      'volume:adopt',
      ['--yes', '/srv/db', 'frozen'],
      /Docker Engine is down: no response/,
    );
    await socket.store.update((tx) => tx.nodes.remove('frozen'));
  });

  test('[VAPI6] adopt takes the host name of a node that has joined again', async () => {
    const description = { hostname: 'again' };
    await socket.store.update((tx) => {
      tx.nodes.create(
        Node.create({ id: 'left', description, status: { state: NodeStatusState.DOWN } }),
      );
      tx.nodes.create(Node.create({ id: 'joined', description, status: ready }));
    });
    await addRecord('rejoin', 'rejoined', { home: { nodeId: 'left', ...description } });
    await run('volume:adopt', ['--yes', 'rejoined', 'again']);
    const record = socket.store.view((view) => volumeRecords.get(view, 'rejoin'));
    assert.equal(record?.value.home?.nodeId, 'joined');
    await fails('node:rm', ['--force', 'again'], /ambiguous/);
  });

  test('[VAPI11] rm says when the data stays, and how to delete it', async () => {
    await addRecord('r4', 'kept', { home: DOWN });
    const { stderr } = await run('volume:rm', ['--yes', 'kept']);
    assert.match(
      stderr,
      /stays on node w1: the node is down\. To delete it, run "docker volume rm kept" there/,
    );
    assert.deepEqual(await listed('kept'), ['']);
  });

  test('[VAPI13] a mode in a file is planned, applied, and changes no service', async () => {
    await run('stack:deploy', deploy('mode'), file('{}'));
    const before = specOf('mode_db');
    const pinned = '{ x-skein: { mode: pinned } }';
    const diff = async (): Promise<string> =>
      (await run('stack:diff', deploy('mode').slice(1), file(pinned))).stdout;
    await run('stack:deploy', ['--dry-run', ...deploy('mode')], file(pinned));
    assert.equal(await diff(), 'update volume mode_data\n    mode: default -> pinned\n');
    await run('stack:deploy', deploy('mode'), file(pinned));
    assert.match(await diff(), /^nothing to change/);
    assert.deepEqual(specOf('mode_db'), before);
  });

  test('[VAPI13] under an older leader only the commands and a written mode are refused', async () => {
    const managers = [ManagerFeatures.create({ name: 'old', leader: true })];
    await using old = await openControlSocket({
      hasVolumes: false,
      operations: { ListFeatures: () => ({ managers }) },
    });
    const reason = /cannot use volume records: the leader, old, runs an older version/;
    await assert.rejects(run('volume:ls', [], undefined, old), reason);
    await assert.rejects(
      run('stack:deploy', deploy('old'), file('{ x-skein: { mode: follow } }'), old),
      reason,
    );
    assert.equal(
      old.store.view((view) => view.services.size),
      0,
    );
    await run('stack:deploy', deploy('old'), file('{}'), old);
    assert.equal(
      old.store.view((view) => view.services.size),
      1,
    );
  });

  test('[VAPI14] [VAPI18] a loose volume is pointed out until the user chooses a mode', async () => {
    const users = [{ service: 'loose_db', slot: 1 }];
    await addRecord('r5', 'loose_data', {
      mode: VolumeMode.LOOSE,
      leftBehind: true,
      formerHomes: [DOWN],
      users,
    });
    const left =
      /started on node m1 without the data of volume loose_data, which is on node w1 \(mode loose\)/;
    const hint = /skein volume update --mode follow loose_data/;
    const { stderr } = await run('stack:deploy', deploy('loose'), file('{}'));
    assert.match(stderr, left);
    assert.match(stderr, hint);
    assert.match((await run('service:ps', ['loose_db'])).stderr, left);
    assert.match((await run('volume:ls', [])).stderr, hint);
    await fails(
      'node:drain',
      ['m1'],
      /^cannot drain node m1: service loose_db would start on another/,
    );
    assert.match((await run('node:inspect', ['--format', 'json', 'm1'])).stdout, /"active"/i);
    await run('volume:update', ['--mode', 'loose', 'loose_data']);
    assert.doesNotMatch((await run('volume:ls', [])).stderr, hint);
  });

  test('[VAPI14] a change of driver options is warned about, because existing volumes ignore it', async () => {
    const warning = /driver options of volume nfs_data do not apply on nodes that already have it/;
    assert.doesNotMatch(await deployNfs('{}'), warning);
    assert.doesNotMatch(await deployNfs('{ driver: local }'), warning);
    assert.match(
      await deployNfs('{ driver_opts: { type: nfs, device: ":/a" } }', '--yes'),
      warning,
    );
    assert.match(
      await deployNfs('{ driver_opts: { type: nfs, device: ":/b" } }', '--yes'),
      warning,
    );
    assert.doesNotMatch(await deployNfs('{ name: nfs_new }', '--yes'), /driver options/);
    const mount = 'type=volume,src=nfs_new,dst=/data,volume-opt=type=nfs';
    const { stderr } = await run('service:update', ['-d', '--yes', '--mount-add', mount, 'nfs_db']);
    assert.match(stderr, /driver options of volume nfs_new/);
  });

  test('[VAPI14] replicas that only read all stay with the data, and cause no warning', async () => {
    await addRecord('r7', 'assets', { users: [{ service: 'reader', slot: 1 }] });
    const mount = 'type=volume,src=assets,dst=/assets,readonly';
    const flags = ['-d', '--resolve-image', 'never', '--replicas', '2', '--mount', mount];
    const { stderr } = await run('service:create', [...flags, '--name', 'reader', 'nginx', 'x']);
    assert.doesNotMatch(stderr, /only one replica/);
  });

  test('[VAPI14] start-first, scaling past one and a drain are warned about', async () => {
    await addRecord('r6', 'warn_data', { users: [{ service: 'warn_db', slot: 1 }] });
    const deployed = await run(
      'stack:deploy',
      [...deploy('warn'), '--yes'],
      file('{}', '{ update_config: { order: start-first }, labels: [com.skein.data=separate] }'),
    );
    assert.match(deployed.stderr, /write to volume warn_data at the same time/);
    assert.match(
      (await run('service:scale', ['-d', '--yes', 'warn_db=2'])).stderr,
      /only one replica of service warn_db/,
    );
    await run('volume:update', ['--mode', 'follow', 'warn_data']);
    assert.equal((await run('service:scale', ['-d', 'warn_db=3'])).stderr, '');
    await startTask('warn_db', 'node1');
    const stays = /service warn_db cannot leave node m1: volume warn_data cannot move/;
    assert.match((await run('node:update', ['--availability', 'drain', 'm1'])).stderr, stays);
    await run('node:update', ['--availability', 'active', 'm1']);
    const waits = /service warn_db stops and waits until node m1 is active again: volume warn_data/;
    assert.match((await run('node:drain', ['-d', '--leave-volumes', 'm1'])).stderr, waits);
  });

  test('[DRN4] a script needs --yes for a drain that takes a service down', async () => {
    await run('service:create', ['-d', '--name', 'web', 'nginx']);
    await startTask('web', 'node1');
    await fails('node:drain', ['-d', 'm1'], /takes down web until node m1 is active.*Add --yes/);
    assert.equal(availability(), NodeSpecAvailability.ACTIVE);
    const { stderr } = await run('node:drain', ['-d', '--yes', 'm1']);
    assert.match(stderr, /service web stops and waits .*: no other node is ready and active/);
    assert.equal(availability(), NodeSpecAvailability.DRAIN);
  });
});
