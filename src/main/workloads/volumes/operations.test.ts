/** Operations on records, the markers that nodes report, and what the control API refuses. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { until } from '../../../../test/support/until.ts';
import { FACTS } from '../../../shared/model/nodes/facts.ts';
import { Cluster, Node, Service, Task } from '../../../shared/wire/gen/objects.ts';
import { MountType, NodeStatusState, TaskState } from '../../../shared/wire/gen/types.ts';
import {
  VolumeMode,
  VolumeRecord,
  VolumeRecordState,
} from '../../../shared/wire/gen/volume_records.ts';
import { ReportVolumesRequest } from '../../../shared/wire/gen/volumes.ts';
import type { Init } from '../../../shared/wire/runtime.ts';
import { Bench } from '../../orchestration/control/testing/bench.ts';
import { silentLog } from '../../log.ts';
import { Code } from '../../../shared/rpc/errors.ts';
import { NodeVolumes } from './node-volumes.ts';
import { adopt, remove, reset, setMode } from './operations.ts';
import { volumePolicies, volumeRecords } from './stored.ts';

const { FOLLOW, PINNED, LOOSE, PER_NODE } = VolumeMode;
const { RUNNING, SHUTDOWN } = TaskState;

/** Nodes a and b, c and c2 on one engine, and the record `r` of volume `data` on a. */
class World extends Bench {
  static async create(record: Init<VolumeRecord> = {}): Promise<World> {
    const world = new World();
    await world.write((tx) => {
      tx.clusters.create(Cluster.create({ id: 'cluster' }));
      for (const id of ['a', 'b', 'c', 'c2']) {
        const description = {
          hostname: id,
          engine: { plugins: [{ type: FACTS.host, name: id.slice(0, 1) }] },
        };
        tx.nodes.create(Node.create({ id, description, status: { state: NodeStatusState.READY } }));
      }
    });
    await world.addRecord('r', record);
    return world;
  }

  addRecord(id: string, init: Init<VolumeRecord>): Promise<void> {
    const record = VolumeRecord.create({
      name: 'data',
      source: 'data',
      mode: FOLLOW,
      state: VolumeRecordState.BOUND,
      epoch: 1,
      home: { nodeId: 'a', hostname: 'a' },
      users: [{ service: 'db', slot: 1 }],
      ...init,
    });
    return this.write((tx) => volumeRecords.create(tx, id, record));
  }

  /** A service with a running task on each of these nodes. */
  run(name: string, nodes: readonly string[], source = 'data'): Promise<void> {
    const mounts = [{ type: MountType.VOLUME, source, target: '/data' }];
    const task = { runtime: { case: 'container', value: { mounts } } } as const;
    return this.write((tx) => {
      tx.services.create(Service.create({ id: name, spec: { annotations: { name }, task } }));
      for (const [at, nodeId] of nodes.entries()) {
        const common = {
          serviceId: name,
          spec: task,
          desiredState: RUNNING,
          status: { state: RUNNING },
        };
        tx.tasks.create(Task.create({ ...common, id: `${name}-${nodeId}`, slot: at + 1, nodeId }));
      }
    });
  }

  down(id: string, message = ''): Promise<void> {
    return this.write((tx) => {
      const node = tx.nodes.get(id) ?? assert.fail(id);
      tx.nodes.update({
        ...node,
        status: { ...node.status, state: NodeStatusState.DOWN, message },
      });
    });
  }

  readonly record = (id = 'r'): VolumeRecord | undefined =>
    this.context.store.view((view) => volumeRecords.get(view, id)?.value);
  readonly where = (): unknown => [
    this.record()?.home?.nodeId,
    this.record()?.epoch,
    this.record()?.state,
  ];
  readonly policies = (): unknown =>
    this.context.store.view((view) =>
      volumePolicies.all(view).map(({ value }) => [value.name, value.mode]),
    );
  readonly desired = (id: string): unknown =>
    this.context.store.view((view) => view.tasks.get(id)?.desiredState);
  readonly setMode = (name: string, mode: VolumeMode): Promise<unknown> =>
    this.write((tx) => setMode(tx, name, mode, this.context.env.newId));
}

test('[VAPI1] a mode is stored as a policy and in the records, and an unchanged one writes nothing', async () => {
  const world = await World.create();
  assert.deepEqual(await world.setMode('data', PINNED), { isChange: true, previous: FOLLOW });
  await world.setMode('later', LOOSE);
  assert.equal(world.record()?.mode, PINNED);
  assert.deepEqual(world.policies(), [
    ['data', PINNED],
    ['later', LOOSE],
  ]);
  const index = world.context.store.appliedIndex;
  assert.deepEqual(await world.setMode('data', PINNED), { isChange: false, previous: PINNED });
  assert.equal(world.context.store.appliedIndex, index);
});

test('[VAPI1] the mode of a template applies to its records, unless one has its own', async () => {
  const source = 'data-{{.Task.Slot}}';
  const world = await World.create({ name: 'data-1', source });
  await world.addRecord('r2', { name: 'data-2', source });
  await world.setMode('data-2', PINNED);
  await world.setMode(source, LOOSE);
  assert.deepEqual([world.record()?.mode, world.record('r2')?.mode], [LOOSE, PINNED]);
});

test('[VAPI2] follow clears left_behind, per-node removes the record', async () => {
  const world = await World.create({ mode: LOOSE, leftBehind: true });
  await world.run('db', ['c', 'c2']);
  await world.setMode('data', FOLLOW);
  assert.equal(world.record()?.leftBehind, false);
  await world.setMode('data', PER_NODE);
  assert.equal(world.record(), undefined);
});

test('[VAPI2] follow is refused while writers run on several hosts, with or without a record', async () => {
  const world = await World.create({ mode: LOOSE });
  await world.run('db', ['a', 'b']);
  await world.run('web', ['a', 'b'], 'cache');
  for (const name of ['data', 'cache'])
    await assert.rejects(world.setMode(name, FOLLOW), /separate copies of it on nodes a, b/);
  assert.deepEqual(world.policies(), []);
});

test("[VAPI3] [VAPI24] adopt moves the record and stops its users' tasks on other hosts", async () => {
  const world = await World.create({ state: VolumeRecordState.MISSING });
  await world.run('db', ['a', 'c2']);
  await world.run('agent', ['a']);
  await world.write((tx) => adopt(tx, 'r', 'c', 0));
  assert.deepEqual(world.where(), ['c', 2, VolumeRecordState.BOUND]);
  assert.deepEqual(['db-a', 'db-c2', 'agent-a'].map(world.desired), [SHUTDOWN, RUNNING, RUNNING]);
  await world.addRecord('r2', { home: { nodeId: 'b' }, users: [{ service: 'other' }] });
  await assert.rejects(
    world.write((tx) => adopt(tx, 'r', 'b', 0)),
    /holds the data of other/,
  );
});

test('[VAPI4] reset is refused while the data is available, and otherwise stops the placed tasks', async () => {
  const world = await World.create();
  await world.run('db', ['a']);
  await assert.rejects(
    world.write((tx) => reset(tx, 'r', 0)),
    /on node a, which is available/,
  );
  await world.down('a');
  await world.write((tx) => reset(tx, 'r', 0));
  assert.deepEqual(world.where(), [undefined, 2, VolumeRecordState.NEW]);
  assert.equal(world.desired('db-a'), SHUTDOWN);
});

test('[VAPI5] only an unmounted volume is removed, and the policy stays for its namesake', async () => {
  const world = await World.create();
  await world.addRecord('r2', { home: { nodeId: 'b' }, users: [{ service: 'other' }] });
  await world.setMode('data', PINNED);
  await world.run('db', ['a']);
  await assert.rejects(
    world.write((tx) => remove(tx, 'r', world.context.env.newId)),
    /mounted by service db/,
  );
  await world.write((tx) => remove(tx, 'r2', world.context.env.newId));
  assert.deepEqual(world.policies(), [['data', PINNED]]);
  await world.write((tx) => {
    tx.services.remove('db');
    remove(tx, 'r', world.context.env.newId);
  });
  assert.deepEqual([world.record(), world.policies()], [undefined, []]);
});

test('[VAPI7] [VAPI27] a node with the only data is removed only by force; a node on the same engine inherits', async () => {
  const world = await World.create();
  await world.addRecord('r2', { name: 'logs', home: { nodeId: 'c' } });
  await world.addRecord('r3', { name: 'cache', mode: LOOSE, home: { nodeId: 'b' } });
  for (const id of ['a', 'b', 'c']) await world.down(id);
  const refusal = await world.refusal('RemoveNode', { nodeId: 'a' });
  assert.match(refusal?.text ?? '', /^cannot remove node a: it has the only copy of volume data\./);
  await world.call('RemoveNode', { nodeId: 'a', force: true });
  for (const nodeId of ['b', 'c']) await world.call('RemoveNode', { nodeId });
  assert.equal(world.record('r2')?.home?.nodeId, 'c2');
});

function leaderOf({ context }: World): NodeVolumes {
  const nodes = new NodeVolumes(context.store, context.env, silentLog);
  nodes.start();
  return nodes;
}

const marked = (epoch: number): ReportVolumesRequest =>
  ReportVolumesRequest.create({ volumes: [{ name: 'data', isLocal: true, recordId: 'r', epoch }] });

test('[OWN3] a node reports the stack of a volume that has no record', async () => {
  const nodes = leaderOf(await World.create());
  await nodes.report('a', ReportVolumesRequest.create({ volumes: [{ name: 'cache' }] }));
  assert.equal(nodes.stackOf('cache'), undefined);
  const volumes = [{ name: 'cache', stack: 'shop' }];
  await nodes.report('b', ReportVolumesRequest.create({ volumes }));
  assert.equal(nodes.stackOf('cache'), 'shop');
});

test("[VAPI9] a report replaces the node's previous one, and is dropped with the node", async () => {
  const world = await World.create();
  const nodes = leaderOf(world);
  for (const id of ['a', 'b', 'c']) await nodes.report(id, marked(1));
  await nodes.report('a', ReportVolumesRequest.create());
  await world.call('RemoveNode', { nodeId: 'b', force: true });
  await world.down('c');
  assert.deepEqual(nodes.holders('data'), [{ nodeId: 'c', isLocal: true }]);
  nodes.stop();
  assert.deepEqual(nodes.holders('data'), []);
});

test('[VAPI28] an equal marker counts once the home is gone, and never on a former home', async () => {
  for (const hasLeft of [true, false]) {
    const world = await World.create({ formerHomes: [{ nodeId: 'c', hostname: 'c' }] });
    const nodes = leaderOf(world);
    await world.down('a');
    for (const id of ['c', 'b']) await nodes.report(id, marked(1));
    assert.equal(world.record()?.home?.nodeId, 'a');
    await (hasLeft
      ? world.down('a', 'node has left')
      : world.call('RemoveNode', { nodeId: 'a', force: true }));
    await until('the record moves', 10_000, () => world.record()?.home?.nodeId !== 'a');
    assert.deepEqual(world.where(), ['b', 1, VolumeRecordState.BOUND]);
  }
});

test('[VAPI10] a higher epoch is believed, and a lower one is ignored', async () => {
  const world = await World.create({ epoch: 2 });
  const nodes = leaderOf(world);
  await nodes.report('b', marked(4));
  await world.call('RemoveNode', { nodeId: 'b', force: true });
  await nodes.report('c', marked(3));
  assert.deepEqual(world.where(), ['b', 4, VolumeRecordState.BOUND]);
});

test("[VAPI12] clients can read Skein's own records but not write them", async () => {
  const world = await World.create();
  const { resource } = await world.call('GetResource', { resourceId: 'r' });
  const kind = resource?.kind ?? assert.fail('the record is a resource');
  const refusals = [
    await world.refusal('CreateResource', { annotations: { name: 'x' }, kind }),
    await world.refusal('CreateResource', { annotations: { name: `${kind}.x` }, kind: 'mine' }),
    await world.refusal('UpdateResource', {
      resourceId: 'r',
      resourceVersion: resource?.meta.version,
    }),
    await world.refusal('RemoveResource', { resourceId: 'r' }),
    await world.refusal('CreateExtension', { annotations: { name: 'COM.Skein.later' } }),
    await world.refusal('RemoveExtension', { extensionId: kind }),
  ];
  for (const refusal of refusals) assert.equal(refusal?.code, Code.PERMISSION_DENIED);
});
