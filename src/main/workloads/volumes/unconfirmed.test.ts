import assert from 'node:assert/strict';
import { test } from 'node:test';
import { whyNotBackedUp } from '../../../shared/model/data/volume-place.ts';
import { FACTS } from '../../../shared/model/nodes/facts.ts';
import { timestampOf } from '../../../shared/model/time.ts';
import { Node, Service, Task } from '../../../shared/wire/gen/objects.ts';
import { NodeSpecAvailability } from '../../../shared/wire/gen/specs.ts';
import { MountType, NodeRole, TaskState } from '../../../shared/wire/gen/types.ts';
import {
  VolumeMode,
  VolumeRecord,
  VolumeRecordState,
} from '../../../shared/wire/gen/volume_records.ts';
import { ReportedVolume } from '../../../shared/wire/gen/volumes.ts';
import type { Init } from '../../../shared/wire/runtime.ts';
import { LeaderLab } from '../../orchestration/leader/testing/lab.ts';
import { believeMarkers } from './markers.ts';
import { planMode } from './operations.ts';
import { volumeRecords } from './stored.ts';
import { markUnconfirmed, noteReport } from './unconfirmed.ts';

const DRAINED = { spec: { availability: NodeSpecAvailability.DRAIN } };

/** Volume `data` is on node a, in a cluster that was restored a second ago. */
async function restored(
  nodes: Readonly<Record<string, Init<Node>>>,
  init: Init<VolumeRecord> = {},
) {
  const lab = new LeaderLab();
  const addNode = (id: string, node: Init<Node>) =>
    lab.write((tx) => tx.nodes.create(Node.create({ id, description: { hostname: id }, ...node })));
  for (const [id, node] of Object.entries(nodes)) await addNode(id, node);
  await lab.pass(1000);
  await lab.write((tx) => {
    const mounts = [{ type: MountType.VOLUME, source: 'data' }];
    const task = { runtime: { case: 'container', value: { mounts } } } as const;
    tx.services.create(Service.create({ id: 'db', spec: { annotations: { name: 'db' }, task } }));
    const placed = { serviceId: 'db', spec: task, nodeId: 'a', desiredState: TaskState.RUNNING };
    for (const state of [TaskState.ASSIGNED, TaskState.RUNNING])
      tx.tasks.create(Task.create({ ...placed, id: `t${state}`, status: { state } }));
    const usual = { mode: VolumeMode.FOLLOW, state: VolumeRecordState.BOUND, epoch: 1 };
    const of = { home: { nodeId: 'a', hostname: 'a' }, users: [{ service: 'db' }] };
    volumeRecords.create(tx, 'r', VolumeRecord.create({ name: 'data', ...usual, ...of, ...init }));
    markUnconfirmed(tx, lab.env, 'r');
  });
  await lab.pass(1000);
  const record = () =>
    lab.store.view((view) => volumeRecords.get(view, 'r')?.value) ?? assert.fail();
  const report = (nodeId: string, marker?: Init<ReportedVolume>) =>
    lab.write((tx) => {
      const volumes = marker
        ? [ReportedVolume.create({ name: 'data', isLocal: true, ...marker })]
        : [];
      believeMarkers(tx, nodeId, volumes, lab.env.nowMs());
      noteReport(tx, 'r', nodeId, new Map(volumes.map((each) => [each.name, each])));
    });
  const awaited = () =>
    record()
      .unconfirmed?.awaited.map(({ nodeId }) => nodeId)
      .toSorted();
  return { lab, addNode, record, report, awaited };
}

test('[VAPI19] [VAPI33] every node that could have got the data is awaited, and no placed task starts', async () => {
  const manager = { role: NodeRole.MANAGER };
  const plugins = [{ type: FACTS.runtime, name: 'process' }];
  const { lab, awaited } = await restored({
    a: { ...manager, ...DRAINED },
    dedicated: { ...manager, ...DRAINED },
    drained: DRAINED,
    manager,
    process: { description: { engine: { plugins } } },
  });
  assert.deepEqual(awaited(), ['a', 'drained', 'manager']);
  const desired = lab.store.view((view) =>
    [TaskState.ASSIGNED, TaskState.RUNNING].map(
      (state) => view.tasks.get(`t${state}`)?.desiredState,
    ),
  );
  assert.deepEqual(desired, [TaskState.SHUTDOWN, TaskState.RUNNING]);
});

test('[VAPI34] a removed node is awaited until a new node of its name has reported', async () => {
  const old = { description: { hostname: 'old' } };
  const { lab, addNode, report, awaited } = await restored({ a: {}, old, namesake: old });
  await lab.write((tx) => tx.nodes.remove('old'));
  for (const id of ['a', 'namesake']) await report(id);
  assert.deepEqual(awaited(), ['old']);
  await addNode('new', old);
  await report('new');
  assert.equal(awaited(), undefined);
});

test('[VAPI33] a volume that was first used after the backup is found by its marker', async () => {
  const unused = { state: VolumeRecordState.NEW, epoch: 2, home: undefined };
  const { record, report } = await restored({ a: {}, b: {} }, unused);
  await report('a');
  await report('b', { recordId: 'r', epoch: 2 });
  const { home, state, unconfirmed } = record();
  assert.deepEqual([home?.nodeId, state, unconfirmed], ['b', VolumeRecordState.BOUND, undefined]);
});

test('[VAPI20] a loose volume goes to the new node of its host, and a new mode does not settle it', async () => {
  const { lab, addNode, record, report } = await restored({ a: {} }, { mode: VolumeMode.LOOSE });
  assert.throws(
    () => lab.store.view((view) => planMode(view, 'data', VolumeMode.FOLLOW)),
    /another node may have newer data/,
  );
  await addNode('new', { description: { hostname: 'a' } });
  await report('new', {});
  assert.deepEqual([record().home?.nodeId, record().unconfirmed], ['new', undefined]);
});

const why = (init: Init<VolumeRecord>, lastBackupMs: number) =>
  whyNotBackedUp(VolumeRecord.create({ since: timestampOf(5000), ...init }), lastBackupMs);

test('[BAK21] data that may be stale or an empty replacement is not backed up', () => {
  assert.match(why({ unconfirmed: {} }, 9000) ?? '', /newer data/);
  assert.match(why({ leftBehind: true }, 1000) ?? '', /without the volume's data/);
  assert.equal(why({ leftBehind: true }, 9000), undefined);
  assert.equal(why({}, 0), undefined);
});
