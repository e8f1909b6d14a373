import assert from 'node:assert/strict';
import { test } from 'node:test';
import { divergedDoubt } from '../../../../shared/model/data/volume-place.ts';
import { FACTS } from '../../../../shared/model/nodes/facts.ts';
import { SentChanges } from '../../../../shared/wire/gen/consequences.ts';
import { Node, Service, Task } from '../../../../shared/wire/gen/objects.ts';
import { MountType, NodeStatusState, TaskState } from '../../../../shared/wire/gen/types.ts';
import {
  VolumeMode,
  VolumeRecord,
  VolumeRecordState,
} from '../../../../shared/wire/gen/volume_records.ts';
import type { Init } from '../../../../shared/wire/runtime.ts';
import { noteWritten, recordWritten } from '../../../workloads/volumes/node-data/attach.ts';
import { anonymousRecords } from '../../../workloads/volumes/node-data/anonymous-records.ts';
import { volumeRecords } from '../../../workloads/volumes/stored.ts';
import { markUnconfirmed } from '../../../workloads/volumes/unconfirmed.ts';
import { LeaderLab } from '../testing/lab.ts';
import { sentDirectories } from './sent-directories.ts';

const UNWRITTEN = { deleted: ['Caddyfile'] };

/** Node a gives these answers about its volume. */
async function checked(...answers: (Init<SentChanges> | string)[]) {
  const lab = new LeaderLab();
  const preview = (): Promise<SentChanges | string> => {
    const answer = answers.shift() ?? 'no answer';
    return Promise.resolve(typeof answer === 'string' ? answer : SentChanges.create(answer));
  };
  lab.lead((leading) => [sentDirectories(leading, { holders: () => [], preview })]);
  await lab.write((tx) => {
    const description = { engine: { plugins: [{ type: FACTS.mounts, name: 'previews' }] } };
    for (const id of ['a', 'b'])
      tx.nodes.create(Node.create({ id, description, status: { state: NodeStatusState.READY } }));
    const mounts = [{ type: MountType.VOLUME, source: 'conf', target: '/conf' }];
    const task = { runtime: { case: 'container', value: { mounts } } } as const;
    const mode = { case: 'replicated', value: { replicas: 1n } } as const;
    const annotations = { name: 'web', labels: { 'com.skein.defaults': 'compose' } };
    tx.services.create(Service.create({ id: 'web', spec: { annotations, task, mode } }));
    const slot = { serviceId: 'web', serviceAnnotations: annotations, slot: 1 };
    tx.tasks.create(Task.create({ id: 't', ...slot, spec: task, desiredState: TaskState.RUNNING }));
    const record = VolumeRecord.create({
      name: 'conf',
      source: 'conf',
      mode: VolumeMode.FOLLOW,
      state: VolumeRecordState.BOUND,
      epoch: 1,
      home: { nodeId: 'a', hostname: 'a' },
      users: [{ service: 'web', slot: 1 }],
      receivesFiles: true,
    });
    volumeRecords.create(tx, 'r', record);
  });
  await lab.pass(60_000);
  return lab;
}

/** Node a is then lost with its cluster. */
async function lostAfter(...answers: (Init<SentChanges> | string)[]) {
  const lab = await checked(...answers);
  await lab.write((tx) => {
    markUnconfirmed(tx, lab.env, 'r');
    tx.nodes.remove('a');
  });
  const record = () =>
    lab.store.view((view) => volumeRecords.get(view, 'r')?.value) ?? assert.fail();
  await lab.pass(30_000);
  assert.equal(record().home?.nodeId, 'a');
  await lab.pass(60_000);
  return { lab, record };
}

test('[VAPI22] a lost directory with only sent files is reset, and reported for a day', async () => {
  const { lab, record } = await lostAfter(UNWRITTEN);
  assert.deepEqual([record().home, record().unconfirmed], [undefined, undefined]);
  assert.match(divergedDoubt(record(), () => [])?.cause ?? '', /skein volume adopt conf a/);
  await lab.pass(24 * 3_600_000);
  assert.equal(
    divergedDoubt(record(), () => []),
    undefined,
  );
});

test('[VAPI22] a directory that was written, has only placeholders or was never checked waits', async () => {
  const written = [UNWRITTEN, { ...UNWRITTEN, hasWrites: true }];
  for (const answers of [written, [{ deleted: ['images/.gitkeep', 'images'] }], []]) {
    const { record } = await lostAfter(...answers);
    assert.equal(record().home?.nodeId, 'a');
  }
});

test('[VAPI22] [ANON9] a directory on a node that is down is reset, unless its task has anonymous data', async () => {
  for (const hasData of [false, true]) {
    const lab = await checked(UNWRITTEN);
    await lab.write((tx) => {
      const node = tx.nodes.get('a') ?? assert.fail();
      tx.nodes.update({
        ...node,
        status: { ...node.status, state: NodeStatusState.DOWN, message: 'heartbeat failure' },
      });
      if (!hasData) return;
      tx.tasks.update({ ...(tx.tasks.get('t')?.toTask() ?? assert.fail()), nodeId: 'a' });
      const written = { target: '/data', volume: 'f'.repeat(64) };
      recordWritten(tx, tx.tasks.bySlot('web', 1)[0] ?? assert.fail(), written, lab.env);
      noteWritten(tx, 'web', anonymousRecords.all(tx), lab.env.newId);
    });
    await lab.pass(180_000);
    const home = lab.store.view((view) => volumeRecords.get(view, 'r')?.value.home);
    assert.equal(home?.nodeId, hasData ? 'a' : undefined);
  }
});
