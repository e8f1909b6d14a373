/** Rollbacks to releases during which a service was stopped, and rollbacks while one is. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { zstdCompressSync } from 'node:zlib';
import { decodeSpecs } from '../../../src/main/workloads/releases/snapshot.ts';
import { RELEASE, releaseKey, releasesOf } from '../../../src/main/workloads/releases/stored.ts';
import { apply } from '../../../src/shared/client/deploy/apply/apply.ts';
import { ReleaseDriver } from '../../../src/shared/client/deploy/driver.ts';
import { planRollback } from '../../../src/shared/client/deploy/rollback/rollback.ts';
import { startService, stopService } from '../../../src/shared/client/operator.ts';
import { isStopped, stoppedSpec } from '../../../src/shared/model/stopped.ts';
import { ReleaseSpecs } from '../../../src/shared/wire/gen/releases.ts';
import { api, Shop, web } from './shop.ts';

const idle = (tag: string): object => ({ ...api(tag), deploy: { replicas: 0 } });

async function changeApi(shop: Shop, action: typeof stopService): Promise<void> {
  const { id } = shop.nodes.service('shop_api') ?? assert.fail();
  await shop.nodes.during(action(shop.connect(), id));
  await shop.settle();
}

const planned = (shop: Shop) => shop.nodes.during(planRollback(shop.connect(), 'shop'));

async function rollBack(shop: Shop): Promise<void> {
  const cluster = shop.connect();
  const request = { stack: 'shop', lockId: 'rollback', action: 'rollback' };
  const lock = { ...request, signal: new AbortController().signal, confirm: async () => {} };
  const driver = new ReleaseDriver(cluster, lock, { timeoutMs: 600_000 });
  await shop.nodes.during(cluster.releases.LockStack(request));
  await shop.nodes.during(driver.rollBack(undefined));
  await shop.nodes.during(cluster.releases.UnlockStack(request));
  await shop.settle();
}

/** Stores the newest release as version 0.4 did while the API was stopped. */
const storeStop = (shop: Shop) =>
  shop.nodes.write((tx) => {
    const [stored = assert.fail()] = releasesOf(tx, 'shop');
    const { services, networks } = decodeSpecs(stored.specs);
    assert.ok(!services.some(isStopped), 'a new release has no stop');
    const stopped = services.map((spec) =>
      spec.annotations.name === 'shop_api' ? stoppedSpec(spec) : spec,
    );
    const specs = zstdCompressSync(ReleaseSpecs.encode({ services: stopped, networks }));
    RELEASE.put(tx, () => assert.fail(), { ...stored, specs }, releaseKey(stored.release));
  });

/** Release 2 changes only the front end, while the API is stopped. */
async function shopWithStop(): Promise<Shop> {
  const shop = await Shop.open({ web: { image: 'web:1' } });
  await changeApi(shop, stopService);
  assert.equal(await shop.deploy({ web: { image: 'web:2' } }), 'ok');
  await storeStop(shop);
  await changeApi(shop, startService);
  return shop;
}

test('[RLS21] a rollback does not stop a service that was stopped during its release', async () => {
  const shop = await shopWithStop();
  assert.equal(await shop.deploy({ api: api('3') }), 'ok');
  await rollBack(shop);
  assert.deepEqual(shop.running, ['api:1', 'web:2']);
});

test('[RLS21] [RLS18] neither the undo of two failed releases nor --atomic stops a service that was stopped during its release', async () => {
  for (const atomic of [false, true]) {
    const shop = await shopWithStop();
    const paused = { ...api('crash'), deploy: { update_config: { failure_action: 'pause' } } };
    assert.match(await shop.deploy({ api: paused }), /shop_api/);
    assert.match(await shop.deploy({ api: api('crash2') }, { atomic }), /^rolled-back/);
    await shop.settle();
    assert.deepEqual(shop.running, ['api:1', 'web:2']);
  }
});

test("[RLS21] a user's rollback starts a stopped service, and says so", async () => {
  const shop = await Shop.open();
  assert.equal(await shop.deploy({ api: api('2') }), 'ok');
  await changeApi(shop, stopService);
  const { plan } = await planned(shop);
  assert.partialDeepStrictEqual(plan.dangers, [{ code: 'started', service: 'shop_api' }]);
  await shop.nodes.during(apply(shop.connect(), plan));
  await shop.settle();
  assert.deepEqual(shop.running, ['api:1', 'web:1']);
});

test('[RLS21] an automatic rollback leaves a stopped service stopped', async () => {
  for (const atomic of [false, true]) {
    const shop = await Shop.open();
    await changeApi(shop, stopService);
    assert.match(await shop.deploy({ web: web('crash') }, { atomic }), /^rolled-back/);
    await shop.settle();
    assert.deepEqual(shop.running, ['web:1']);
  }
});

test('[RLS21] only an undo returns a running service to 0 replicas', async () => {
  const shop = await Shop.open();
  assert.equal(await shop.deploy({ api: idle('2') }), 'ok');
  assert.match(await shop.deploy({ api: api('crash') }, { atomic: true }), /^rolled-back/);
  await shop.settle();
  assert.deepEqual(shop.running, ['web:1']);
  assert.equal(await shop.deploy({ api: api('3') }), 'ok');
  assert.match(String((await planned(shop)).plan.warnings), /shop_api has 0 replicas in that/);
  await rollBack(shop);
  assert.deepEqual(shop.running, ['api:2', 'web:1']);
  assert.equal((await planned(shop)).release.number, 1, 'the next rollback goes further back');
});
