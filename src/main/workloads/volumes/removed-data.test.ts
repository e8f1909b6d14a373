/** Volume `data` is removed or reset while its node, `old`, cannot delete it. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { FACTS } from '../../../shared/model/nodes/facts.ts';
import { MountType, TaskState } from '../../../shared/wire/gen/types.ts';
import {
  VolumeMode,
  VolumeRecord,
  VolumeRecordState,
} from '../../../shared/wire/gen/volume_records.ts';
import { ReportVolumesRequest } from '../../../shared/wire/gen/volumes.ts';
import { realEnv } from '../../env.ts';
import { silentLog } from '../../log.ts';
import { PlacementCluster } from '../../orchestration/leader/placement/testing/cluster.ts';
import { nextEdit } from '../../orchestration/leader/volumes/observe.ts';
import { removeRecord, resetRecord } from './deletion.ts';
import { NO_REPORTS } from './moves/job-board.ts';
import { NodeVolumes } from './node-volumes.ts';
import { removedData } from './removed-data.ts';
import { volumeRecords } from './stored.ts';

async function openLab(
  t: TestContext,
  giveUp: typeof removeRecord | typeof resetRecord = removeRecord,
) {
  const cluster = new PlacementCluster();
  const { store } = cluster;
  const nodes = new NodeVolumes(store, realEnv, silentLog);
  nodes.start();
  t.after(async () => {
    nodes.stop();
    await cluster[Symbol.asyncDispose]();
  });
  const engine = { plugins: [{ type: FACTS.runtime, name: 'docker' }] };
  const join = (id: string) => cluster.node(id, { description: { hostname: id, engine } });
  const report = (nodeId: string, hasData: boolean, epoch = 1) => {
    const volumes = hasData ? [{ name: 'data', isLocal: true, recordId: 'removed', epoch }] : [];
    return nodes.report(nodeId, ReportVolumesRequest.create({ volumes }));
  };
  await join('old');
  const [mode, home] = [VolumeMode.FOLLOW, { nodeId: 'old' }];
  const record = VolumeRecord.create({ name: 'data', epoch: 1, mode, home });
  await store.update((tx) => volumeRecords.create(tx, 'removed', record));
  await report('old', true);
  if (giveUp === resetRecord) await store.update((tx) => tx.nodes.remove('old'));
  await giveUp({ store, env: realEnv, nodes, reports: NO_REPORTS }, 'removed');
  await cluster.lead(nodes);
  const mounts = [{ type: MountType.VOLUME, source: 'data', target: '/data' }];
  const service = await cluster.service({
    mode: { case: 'replicated', value: { replicas: 1n } },
    task: { runtime: { case: 'container', value: { mounts } } },
  });
  const place = async (): Promise<string> => (await cluster.tasks(service, 1))[0] ?? '';
  const untilRefused = async (
    task: string,
    reason = /removed and still has old data on .*docker volume rm data/,
  ): Promise<void> => {
    await cluster.until(
      (view) => view.tasks.get(task)?.err !== '' || view.tasks.get(task)?.nodeId !== '',
    );
    assert.match(
      cluster.row(task, ({ err }) => err),
      reason,
    );
  };
  return { cluster, service, join, report, place, untilRefused };
}

test("[VAPI76] neither a node's report nor an old task brings a removed volume back", async (t) => {
  const { cluster, service, join, report, place } = await openLab(t);
  const [status, desiredState] = [{ state: TaskState.RUNNING }, TaskState.SHUTDOWN];
  await cluster.tasks(service, 1, { nodeId: 'old', status, desiredState });
  const edit = cluster.store.view((view) =>
    nextEdit(view, view.tasks.byService(service), { isOnlySlot: true, nowMs: 0 }),
  );
  assert.equal(edit, undefined);
  await join('new');
  await report('old', true);
  const task = await place();
  await cluster.until(
    (view) => view.tasks.get(task)?.err !== '' || view.tasks.get(task)?.nodeId !== '',
  );
  assert.equal(cluster.nodeOf(task), 'new');
  const records = cluster.store.view((view) => volumeRecords.all(view));
  assert.deepEqual(
    records.map(({ value }) => [value.home?.nodeId, value.state]),
    [['new', VolumeRecordState.NEW]],
  );
});

test('[VAPI76] a task that has no other node waits until the old data is deleted', async (t) => {
  const { cluster, report, place, untilRefused } = await openLab(t);
  const task = await place();
  await untilRefused(task);
  await report('old', false);
  await cluster.assigned([task]);
  assert.deepEqual(
    cluster.store.view((view) => removedData.all(view)),
    [],
  );
});

test('[VAPI76] the data stays removed when its host joins as a new node', async (t) => {
  const { cluster, join, report, place, untilRefused } = await openLab(t);
  await cluster.store.update((tx) => tx.nodes.remove('old'));
  await join('again');
  await report('again', true);
  await untilRefused(await place());
});

test('[VAPI76] a service that mounts a deleted volume again gets a new one', async (t) => {
  const { cluster, service, report, place } = await openLab(t);
  await report('old', false);
  const [status, desiredState] = [{ state: TaskState.COMPLETE }, TaskState.SHUTDOWN];
  await cluster.tasks(service, 1, { nodeId: 'old', status, desiredState });
  const spec = { runtime: { case: 'container', value: {} } } as const;
  await cluster.tasks(service, 1, { nodeId: 'old', status, desiredState, spec });
  await cluster.assigned([await place()]);
  const [record] = cluster.store.view((view) => volumeRecords.all(view));
  assert.equal(record?.value.state, VolumeRecordState.NEW);
});

test('[VAPI76] tasks avoid the data that a reset has given up, but not the new data', async (t) => {
  const { cluster, join, report, place, untilRefused } = await openLab(t, resetRecord);
  await join('again');
  await report('again', true);
  const task = await place();
  await untilRefused(task, /reset and still has old data on again .*skein volume adopt data NODE/);
  await join('new');
  await cluster.assigned([task]);
  await report('new', true, 2);
  const avoided = cluster.store.view((view) => removedData.all(view));
  assert.deepEqual(
    [cluster.nodeOf(task), avoided.map(({ value }) => value.nodeId)],
    ['new', ['again']],
  );
});
