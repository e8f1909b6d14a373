import assert from 'node:assert/strict';
import { test } from 'node:test';
import { mountLabelKey } from '../../../../shared/model/data/mount-labels.ts';
import { TaskMounts } from '../../../../shared/wire/gen/mounts.ts';
import {
  MountType,
  TaskState,
  UpdateConfigUpdateOrder,
} from '../../../../shared/wire/gen/types.ts';
import { noteDatabases } from '../../../workloads/volumes/node-data/databases.ts';
import { Fleet } from './testing/fleet.ts';
import { replicated } from './testing/words.ts';

/** Whether the new task of a start-first update runs before the old one has stopped. */
async function overlaps({
  name = 'store',
  usesWal = true,
  access = 'rw',
  directory = '/other',
}): Promise<boolean> {
  const target = `/data/${name}`;
  const fleet = new Fleet(1n, 1);
  async function deploy(image: string): Promise<void> {
    const value = {
      image,
      labels: { [mountLabelKey('file', target)]: `${access},state:./${name}` },
      secrets: [{ secretId: image, target: { case: 'file', value: { name: target } } as const }],
      mounts: [{ type: MountType.BIND, source: '/srv', target: directory }],
    };
    void fleet.apply(image, {
      mode: replicated(1n),
      update: { parallelism: 1, order: UpdateConfigUpdateOrder.START_FIRST },
      task: { runtime: { case: 'container', value } },
    });
    await fleet.pass(20_000);
  }
  await deploy('old');
  const report = TaskMounts.create({
    taskId: fleet.wanted[0] ?? assert.fail(),
    changedFiles: [{ target, usesWal }],
  });
  void fleet.store.update((tx) => noteDatabases(tx, report));
  fleet.stops = false;
  await deploy('new');
  const hasStarted = fleet.running('new') === 1;
  fleet.endTask(report.taskId, TaskState.SHUTDOWN);
  await fleet.pass(20_000);
  assert.equal(fleet.running('new'), 1);
  return hasStarted;
}

test("[BIND19] start-first is ignored if a task's SQLite write-ahead log is not in a shared mount", async () => {
  assert.equal(await overlaps({}), false);
  for (const variant of [{ usesWal: false }, { access: 'ro' }, { directory: '/data' }])
    assert.equal(await overlaps(variant), true, JSON.stringify(variant));
});

test('[BIND19] a service that mounts a file named like a database is updated stop-first, even before WAL mode is reported', async () => {
  const database = { name: 'app.db', usesWal: false };
  assert.equal(await overlaps(database), false);
  assert.equal(await overlaps({ ...database, name: 'db.sqlite3' }), false);
  for (const variant of [{ name: 'acme.json' }, { access: 'ro' }, { directory: '/data' }])
    assert.equal(await overlaps({ ...database, ...variant }), true, JSON.stringify(variant));
});
