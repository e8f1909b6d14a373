/** Releases that a program makes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { applyRelease, deployStack } from '../../../src/shared/client/deploy/library.ts';
import { withStackLock } from '../../../src/shared/client/deploy/apply/lock.ts';
import { planDeploy } from '../../../src/shared/client/deploy/plan/plan.ts';
import { api, Shop, stackWith, web } from './shop.ts';

test('[RLS14] deployStack records a good release, and undoes a failed one as a whole', async () => {
  const shop = await Shop.open();
  const deploy = (services: object) =>
    shop.nodes.during(deployStack(shop.connect(), stackWith(services)));
  const { release } = await deploy({ web: web('2'), api: api('2') });
  assert.equal(release?.outcome, 'succeeded');
  await assert.rejects(deploy({ web: web('3'), api: api('crash') }), { code: 'rolled-back' });
  assert.deepEqual([shop.image('api'), shop.image('web')], ['api:2', 'web:2']);
});

test("[RLS14] a failed applyRelease is undone as a whole, and throws the caller's error", async () => {
  for (const tag of ['crash', '2']) {
    const shop = await Shop.open();
    const cluster = shop.connect();
    const replan = () => planDeploy(cluster, stackWith({ web: web('2'), api: api(tag) }));
    const error = new Error('the smoke test has failed');
    const work = withStackLock(cluster, { stack: 'shop', action: 'deploy' }, async (lock) =>
      applyRelease(cluster, lock, {
        plan: await replan(),
        replan,
        verify: () => Promise.reject(error),
      }),
    );
    await assert.rejects(shop.nodes.during(work), error);
    assert.deepEqual(
      [shop.history[1], shop.image('api'), shop.image('web')],
      ['failed (rolled back)', 'api:1', 'web:1'],
    );
  }
});

const withData = (volume: string) => ({ api: { ...api('1'), volumes: [`${volume}:/data`] } });

test('[CHG21] a release with a danger needs acceptsDangers, unless it only starts a stopped service', async () => {
  const shop = await Shop.open(withData('data'));
  const cluster = shop.connect();
  const desired = stackWith(withData('files'));
  const replan = () => planDeploy(cluster, desired);
  for (const release of [
    () => deployStack(cluster, desired),
    () =>
      withStackLock(cluster, { stack: 'shop', action: 'deploy' }, async (lock) =>
        applyRelease(cluster, lock, { plan: await replan(), replan, verify: () => assert.fail() }),
      ),
  ])
    await assert.rejects(shop.nodes.during(release()), /acceptsDangers/);
  assert.equal(shop.history.length, 1);
  await shop.nodes.during(deployStack(cluster, desired, { acceptsDangers: true }));
  const serviceId = shop.nodes.service('shop_api')?.id ?? assert.fail();
  await shop.nodes.during(cluster.operator.StopService({ serviceId }));
  await shop.nodes.during(deployStack(cluster, desired));
  assert.ok(shop.running.includes('api:1'));
});
