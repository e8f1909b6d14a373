import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { test } from 'node:test';
import { RELEASES } from '../../../shared/model/services/releases.ts';
import { Service } from '../../../shared/wire/gen/objects.ts';
import {
  BeginReleaseRequest,
  LockStackRequest,
  UpdateReleaseRequest,
} from '../../../shared/wire/gen/releases.ts';
import { realEnv } from '../../env.ts';
import { openMemoryStore } from '../../cluster/store/testing/memory-log.ts';
import { lock, unlock } from './locks.ts';
import { begin, get, list, removeAll, update } from './service.ts';
import {
  VolumeOperationKind,
  VolumeOperationStep,
  VolumeRecord,
} from '../../../shared/wire/gen/volume_records.ts';
import { volumeRecords } from '../volumes/stored.ts';
import { restoreHolding } from '../volumes/restore-hold.ts';
import { reportsOf } from '../volumes/locate.ts';

function setUp() {
  const time = { ms: 1e12 };
  const { store } = openMemoryStore(realEnv);
  const context = {
    store,
    env: { ...realEnv, nowMs: () => time.ms },
    hasImage: () => false,
    reportsOf,
    restoreHolding,
    failedDeploys: new Map<string, number>(),
  };
  const stack = 'shop';
  return {
    time,
    context,
    take: async (lockId: string, more: Partial<LockStackRequest> = {}) =>
      (await lock(context, LockStackRequest.create({ stack, lockId, action: 'deploy', ...more })))
        .locked,
    start: async (lockId: string) =>
      (await begin(context, BeginReleaseRequest.create({ stack, lockId, changed: ['web'] })))
        .release.number,
    report: async (lockId: string, number: number, outcome: string) =>
      (await update(context, UpdateReleaseRequest.create({ stack, lockId, number, outcome })))
        .release,
    history: () =>
      list(context, stack).releases.map(({ number, outcome }) => `${number} ${outcome}`),
    addService: (name: string, owner: string, image = 'web') => {
      const annotations = { name, labels: { 'com.docker.stack.namespace': owner } };
      const task = { runtime: { case: 'container', value: { image } } } as const;
      return store.update((tx) =>
        tx.services.create(Service.create({ id: name, spec: { annotations, task } })),
      );
    },
  };
}

test('[RLS94] a failed deploy is remembered only while its stack has releases, and takes no lock', async () => {
  const { context, time, take, start } = setUp();
  const fail = () => take('unused', { renew: true, deployFailed: true });
  assert.deepEqual([await fail(), context.failedDeploys.size], [false, 0]);
  assert.ok(await take('a'));
  await start('a');
  await fail();
  assert.deepEqual([...context.failedDeploys], [['shop', time.ms]]);
  await removeAll(context, { stack: 'shop', lockId: 'a' });
  assert.equal(context.failedDeploys.size, 0);
});

test('[RLS4] a lock lasts while it is renewed, and its former holder cannot renew or release it', async () => {
  const { context, time, take, start, history } = setUp();
  assert.ok(await take('a'));
  await start('a');
  time.ms += RELEASES.lockMs - 1;
  assert.ok(await take('a', { renew: true }));
  time.ms += RELEASES.lockMs - 1;
  assert.deepEqual(
    [await take('b'), await take('b', { stack: 'SHOP' }), history()],
    [false, true, ['1 deploying']],
  );
  time.ms += 1;
  assert.deepEqual([history(), await take('b')], [['1 interrupted'], true]);
  await unlock(context, { stack: 'shop', lockId: 'a' });
  assert.equal(await take('c'), false);
  await unlock(context, { stack: 'shop', lockId: 'b' });
  assert.equal(await take('a', { renew: true }), false);
});

test('[RLS2] a release has the services of its stack, and nobody can change it later', async () => {
  const { context, take, start, report, addService } = setUp();
  await assert.rejects(start('a'), /lock of stack shop/);
  await take('a');
  await start('a');
  await addService('shop_web', 'shop');
  await addService('shop_db', 'SHOP');
  await report('a', 1, 'deploying');
  await addService('shop_late', 'shop');
  assert.deepEqual(
    (await report('a', 1, 'deploying')).services.map(({ name }) => name),
    ['shop_web'],
  );
  await report('a', 1, 'failed');
  assert.equal((await report('a', 1, 'succeeded')).outcome, 'failed');
  await take('b', { force: true });
  await assert.rejects(report('b', 1, 'succeeded'), /belongs to another deploy/);
  await assert.rejects(removeAll(context, { stack: 'shop', lockId: 'b' }), /it has services/);
});

test('[RLS3] [RLS6] the stack from before its first release outlasts any number of failures', async () => {
  const { context, take, start, report, history, addService } = setUp();
  const image = `shop/web@sha256:${'0'.repeat(64)}`;
  await addService('shop_web', 'shop', `127.0.0.1:7949/${image}`);
  await take('a');
  for (let count = 0; count < 12; count += 1) await report('a', await start('a'), 'failed');
  assert.deepEqual(history(), [
    ...Array.from({ length: 10 }, (_, at) => `${13 - at} failed`),
    '1 succeeded',
  ]);
  assert.deepEqual(get(context, { stack: 'shop', number: 1, before: false }).missing, [
    `image ${image}`,
  ]);
});

test('a release that does not fit into a raft entry is recorded without its specs', async () => {
  const { take, start, report, addService } = setUp();
  await take('a');
  await start('a');
  for (const name of ['a', 'b'])
    await addService(name, 'shop', randomBytes(400_000).toString('base64'));
  assert.equal((await report('a', 1, 'deploying')).restorable, false);
});

test('[BAK63] a deploy waits for a restore of its stack, unless that is stuck', async () => {
  const { context, take } = setUp();
  const operation = { kind: VolumeOperationKind.RESTORE, startedAt: {} };
  const stuck = { ...operation, step: VolumeOperationStep.SWAPPING, error: 'disk full' };
  await context.store.update((tx) => {
    volumeRecords.create(tx, 'a', VolumeRecord.create({ name: 'a', stack: 'shop', operation }));
    volumeRecords.create(
      tx,
      'b',
      VolumeRecord.create({ name: 'b', stack: 'blog', operation: stuck }),
    );
  });
  assert.equal(await take('a'), false);
  assert.ok(await take('a', { stack: 'blog' }));
  assert.ok(await take('a', { force: true }));
  assert.ok(await take('a', { renew: true }));
});
