/** The advice after a release that has migrated the data and was rolled back. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { dryRunRollback } from '../../../src/main/cli/deploy/rollback-dry-run.ts';
import { processTerminal } from '../../../src/main/cli/terminal/terminal.ts';
import { changeBackupState } from '../../../src/main/workloads/volumes/backup-state.ts';
import { putTarget } from '../../../src/main/workloads/volumes/backups/stored.ts';
import { decide, unknownBackups } from '../../../src/main/workloads/volumes/backups/unknown.ts';
import { updatePolicy, volumeRecords } from '../../../src/main/workloads/volumes/stored.ts';
import { planRollback } from '../../../src/shared/client/deploy/rollback/rollback.ts';
import { listReleases } from '../../../src/shared/client/releases.ts';
import {
  afterFailedRelease,
  beforeRollback,
  forDryRun,
} from '../../../src/shared/client/deploy/rollback/way-back.ts';
import { timestampOf } from '../../../src/shared/model/time.ts';
import {
  ListBackupsResponse,
  StoredBackupTarget,
  UnknownBackups,
} from '../../../src/shared/wire/gen/backups.ts';
import { api, imageOf, Shop, web } from './shop.ts';
import { VolumeSettings } from '../../../src/shared/wire/gen/volume_records.ts';

const db = { image: 'db:1', volumes: ['data:/data'] };
const WAY_BACK = /skein backup restore shop --id monday && skein stack rollback shop 1$/;
const REFERRAL =
  /ran is monday of [^.]*\. If the data is damaged, "skein stack rollback --dry-run shop 1" shows the way back(?: to release 1, which ran then)?$/;

const migrated = (tag: string): object => ({
  db,
  web: web('1'),
  migrate: { image: `migrate:${tag}`, depends_on: ['db'] },
  api: { ...api(tag), depends_on: { migrate: { condition: 'service_completed_successfully' } } },
});

async function backedUpShop(more: object = {}, without = ''): Promise<Shop> {
  const shop = new Shop(1n);
  const { nodes, world } = shop;
  nodes.onStart = (engine, container) => {
    if (imageOf(container.task).startsWith('migrate'))
      world.after(300, () => engine.complete(container));
    else if (imageOf(container.task) === 'api:crash')
      world.after(300, () => engine.crash(container));
  };
  await nodes.open();
  assert.equal(await shop.deploy({ ...migrated('1'), ...more }), 'ok');
  await nodes.write((tx) => {
    const lastPoint = { id: 'monday', release: 1, apartMs: 0, isComplete: true, backupId: 'b' };
    const lastAt = timestampOf(nodes.stage.nowMs());
    for (const volume of volumeRecords.all(tx).filter(({ value }) => value.name !== without))
      changeBackupState(tx, volume, () => ({ lastAt, lastId: 'b', lastPoint }));
  });
  return shop;
}

for (const options of [{}, { isDetached: true }, { atomic: true }]) {
  test(`[BAK54] [RLS16] a refused rollback has the way back, and the problem refers to it if no command has reported it: ${JSON.stringify(options)}`, async () => {
    const shop = await backedUpShop();
    await shop.deploy(migrated('crash'), options);
    await shop.settle();
    assert.equal(shop.image('api'), 'api:1');
    assert.match((await shop.problems()).join(), options.isDetached ? REFERRAL : /^$/);
    await shop.nodes.during(assert.rejects(planRollback(shop.connect(), 'shop'), WAY_BACK));
    assert.equal(await shop.deploy(migrated('3')), 'ok');
    assert.deepEqual(await shop.problems(), []);
  });
}

test('[BAK54] a failed deploy and a rollback refer to a dry run, which has the commands', async () => {
  const shop = await backedUpShop();
  await shop.deploy(migrated('crash'));
  await shop.settle();
  const cluster = shop.connect();
  const releases = await shop.nodes.during(listReleases(cluster, 'shop'));
  const failed = releases.find(({ number }) => number === 2);
  assert.match((await shop.nodes.during(afterFailedRelease(cluster, failed))).join(), REFERRAL);
  const { release } = await shop.nodes.during(planRollback(cluster, 'shop', 1));
  const { warnings } = await shop.nodes.during(beforeRollback(cluster, release));
  assert.match(warnings.join(), REFERRAL);
  assert.match((await shop.nodes.during(forDryRun(cluster, release))).warnings.join(), WAY_BACK);
});

test('[BAK54] a rollback refers to its own dry run, which says that the point is of an older release', async () => {
  const shop = await backedUpShop();
  for (const tag of ['2', '3']) assert.equal(await shop.deploy(migrated(tag)), 'ok');
  const cluster = shop.connect();
  const { release } = await shop.nodes.during(planRollback(cluster, 'shop'));
  const { warnings } = await shop.nodes.during(beforeRollback(cluster, release));
  assert.match(warnings.join(), /is monday .* "skein stack rollback --dry-run shop 2" shows/);
  const advice = (await shop.nodes.during(forDryRun(cluster, release))).warnings.join();
  assert.match(advice, /Its data belongs to release 1, not to release 2\. /);
  assert.match(advice, WAY_BACK);
});

/** What a script's dry run prints, and its error. */
async function dryRun(shop: Shop, number: number, yes = false): Promise<string> {
  let printed = '';
  const err = (text: string): void => void (printed += text);
  const terminal = { ...processTerminal(), out: () => undefined, err };
  const run = dryRunRollback(shop.connect(), terminal, { stack: 'shop', number }, { yes });
  await shop.nodes.during(run.catch((error) => (printed += `Error: ${error.message}`)));
  return printed.trim();
}

test('[CHG55] a script gets no commands whose rollback would be refused', async () => {
  const shop = await backedUpShop();
  assert.equal(await shop.deploy(migrated('2')), 'ok');
  assert.match(await dryRun(shop, 1), WAY_BACK);
  const routes = [{ host: 'shop.test', port: 80, tls: 'off', allow: ['10.0.0.0/8'] }];
  const closed = { web: { ...web('1'), 'x-skein': { routes } } };
  for (const tag of ['3', '4'])
    assert.equal(await shop.deploy({ ...migrated(tag), ...closed }), 'ok');
  const [refused, referred] = [await dryRun(shop, 1), await dryRun(shop, 3)];
  assert.match(refused, /Error: cannot print the way back.*\n {2}route shop.test loses its allow/);
  assert.match(
    referred,
    /"skein stack rollback --dry-run shop 1" shows the way back to release 1, which ran then$/,
  );
  assert.doesNotMatch(refused + referred, /service stop/);
  assert.match(await dryRun(shop, 1, true), /monday && skein stack rollback shop 1 --yes$/);
});

for (const [without, isConfigured, advice] of [
  ['shop_data', false, /has no complete restore point/],
  ['shop_files', true, /has no complete restore point/],
  ['shop_files', false, WAY_BACK],
] as const) {
  test(`[BAK66] the way back needs the migrated data and all configured backups: without ${without}, configured ${isConfigured}`, async () => {
    const more = { files: { image: 'files:1', volumes: ['files:/files'] } };
    const shop = await backedUpShop(more, without);
    await shop.deploy({ ...migrated('crash'), ...more });
    await shop.settle();
    const settings = VolumeSettings.create({ backup: { to: 'vault' } });
    if (isConfigured)
      await shop.nodes.write((tx) => updatePolicy(tx, without, { settings }, () => 'policy'));
    await shop.nodes.during(assert.rejects(planRollback(shop.connect(), 'shop'), advice));
  });
}

for (const [second, advice] of [
  ['crash', /--id tuesday && skein stack rollback shop 1$/],
  ['2', WAY_BACK],
] as const) {
  test(`[BAK54] a point from after an earlier failed release is offered, but none from the middle of a successful one: api:${second}`, async () => {
    const shop = await backedUpShop();
    const backupOf = (id: string, point: object) => ({
      id,
      name: 'shop_data',
      recordId: 'data',
      createdAt: timestampOf(shop.nodes.stage.nowMs()),
      point: { ...point, parts: [{ recordId: 'data', name: 'shop_data' }] },
    });
    const monday = backupOf('monday', { release: 1 });
    await shop.settle();
    await shop.deploy(migrated(second));
    const tuesday = backupOf('tuesday', { unfinishedRelease: 2 });
    shop.target = ListBackupsResponse.create({ backups: [monday, tuesday] });
    await shop.nodes.write((tx) => {
      for (const volume of volumeRecords.all(tx))
        changeBackupState(tx, volume, () => ({ lastPoint: undefined }));
    });
    await shop.settle();
    assert.equal(await shop.deploy(migrated('3')), 'ok');
    await shop.deploy(migrated('crash'));
    await shop.settle();
    await shop.nodes.during(assert.rejects(planRollback(shop.connect(), 'shop'), advice));
  });
}

test('[BAK54] after several releases with jobs, the advice says that a newer point may do', async () => {
  const shop = await backedUpShop();
  for (const image of ['migrate:2', 'migrate:3']) {
    await shop.deploy({ ...migrated('crash'), migrate: { image, depends_on: ['db'] } });
    await shop.settle();
  }
  const advice =
    /ran in releases 2, 3 is monday .* still good after release 2, look for a newer point/;
  await shop.nodes.during(assert.rejects(planRollback(shop.connect(), 'shop'), advice));
});

test('[BAK78] while a point is unknown, the advice names both points and has no restore', async () => {
  const shop = await backedUpShop();
  await shop.deploy(migrated('crash'));
  await shop.settle();
  await shop.nodes.write((tx) => {
    const target = StoredBackupTarget.create({ target: { name: 'vault', id: 't' } });
    putTarget(tx, { ...target, secretId: 's' });
    const backups = [{ id: 'b2', pointId: 'tuesday', stack: 'shop' }];
    const found = UnknownBackups.create({ targetId: 't', name: 'shop_data', backups });
    unknownBackups.create(tx, 'unknown', found);
  });
  const refusal = (advice: RegExp) =>
    shop.nodes.during(assert.rejects(planRollback(shop.connect(), 'shop'), advice));
  await refusal(/no record of starting tuesday, .* its own monday\. .*--dry-run shop"$/);
  await shop.nodes.write((tx) => decide(tx));
  await refusal(WAY_BACK);
});

test("[BAK54] a service's rollback names the database among the data that stays", async () => {
  const volumes = ['files:/files'];
  const shop = await backedUpShop({ api: { ...api('1'), volumes } });
  assert.match(
    await shop.deploy({ ...migrated('1'), api: { ...api('crash'), volumes } }),
    /its data was not rolled back \(volume shop_files, volume shop_data\)/,
  );
});
