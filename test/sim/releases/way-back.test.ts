/** The advice after a release that has migrated the data and was rolled back. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { changeBackupState } from '../../../src/main/workloads/volumes/backup-state.ts';
import { volumeRecords } from '../../../src/main/workloads/volumes/stored.ts';
import { planRollback } from '../../../src/shared/client/deploy/rollback/rollback.ts';
import { timestampOf } from '../../../src/shared/model/time.ts';
import { api, imageOf, Shop, web } from './shop.ts';

const db = { image: 'db:1', volumes: ['data:/data'] };
const WAY_BACK = /skein backup restore shop --id monday && skein stack rollback shop 1$/;

const migrated = (tag: string): object => ({
  db,
  web: web('1'),
  migrate: { image: `migrate:${tag}`, depends_on: ['db'] },
  api: { ...api(tag), depends_on: { migrate: { condition: 'service_completed_successfully' } } },
});

async function backedUpShop(): Promise<Shop> {
  const shop = new Shop(1n);
  const { nodes, world } = shop;
  nodes.onStart = (engine, container) => {
    if (imageOf(container.task).startsWith('migrate'))
      world.after(300, () => engine.complete(container));
    else if (imageOf(container.task) === 'api:crash')
      world.after(300, () => engine.crash(container));
  };
  await nodes.open();
  assert.equal(await shop.deploy(migrated('1')), 'ok');
  await nodes.write((tx) => {
    const lastPoint = { id: 'monday', release: 1, apartMs: 0, isComplete: true, backupId: 'b' };
    const lastAt = timestampOf(nodes.stage.nowMs());
    for (const volume of volumeRecords.all(tx))
      changeBackupState(tx, volume, () => ({ lastAt, lastId: 'b', lastPoint }));
  });
  return shop;
}

for (const options of [{}, { isDetached: true }, { atomic: true }]) {
  test(`[BAK54] [RLS16] a refused rollback has the way back, and so has the problem if no command has reported it: ${JSON.stringify(options)}`, async () => {
    const shop = await backedUpShop();
    await shop.deploy(migrated('crash'), options);
    await shop.settle();
    assert.equal(shop.image('api'), 'api:1');
    assert.match((await shop.problems()).join(), options.isDetached ? WAY_BACK : /^$/);
    await shop.nodes.during(assert.rejects(planRollback(shop.connect(), 'shop'), WAY_BACK));
    assert.equal(await shop.deploy(migrated('3')), 'ok');
    assert.deepEqual(await shop.problems(), []);
  });
}
