/** Every change of a routed service gets the same verdict. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ClientError } from '../../../src/shared/client/errors.ts';
import * as operator from '../../../src/shared/client/operator.ts';
import { changeServices } from '../../../src/shared/client/rollout/change.ts';
import { followRollout } from '../../../src/shared/client/rollout/rollout.ts';
import { api, Shop, web } from './shop.ts';

const ACTIONS = {
  restart: operator.restartService,
  start: operator.startService,
  rollback: operator.rollbackService,
  scale: (cluster, id) => operator.scaleService(cluster, id, 2),
} satisfies Record<string, typeof operator.startService>;

const webOf = (shop: Shop) => shop.nodes.service('shop_web') ?? assert.fail();

/** @param status what the route answers once the change is stored */
async function change(shop: Shop, verb: keyof typeof ACTIONS, status: number): Promise<string> {
  const [cluster, { id }] = [shop.connect(), webOf(shop)];
  const store = async () => {
    const { service } = await ACTIONS[verb](cluster, id);
    shop.status = status;
    return [service];
  };
  try {
    await shop.nodes.during(changeServices(cluster, { verb, serviceIds: [id], store }));
    return 'ok';
  } catch (error) {
    if (!(error instanceof ClientError)) throw error;
    return error.code;
  }
}

async function stop(shop: Shop): Promise<void> {
  await shop.nodes.during(operator.stopService(shop.connect(), webOf(shop).id));
  await shop.settle();
}

test('[EDG64] [EDG65] a change that breaks a route fails, and a rollback is not undone', async () => {
  for (const [verb, failure, image] of [
    ['restart', 'failed', 'web:2'],
    ['start', 'failed', 'web:2'],
    ['scale', 'failed', 'web:2'],
    ['rollback', 'failed', 'web:1'],
  ] as const) {
    for (const status of [200, 500]) {
      const shop = await Shop.open();
      await shop.deploy({ web: web('2'), api: api('1') });
      if (verb === 'start') await stop(shop);
      assert.deepEqual(
        [verb, await change(shop, verb, status), shop.image('web')],
        [verb, status === 200 ? 'ok' : failure, image],
      );
    }
  }
});

test('[EDG64] a route that answered in the last successful release must answer after a stop', async () => {
  const shop = await Shop.open();
  await stop(shop);
  assert.match(await shop.deploy({ web: web('500'), api: api('1') }), /got 500.* earlier release/);
});

test('[EDG64] [EDG101] a route that failed before a change is excused only for its maintenance page', async () => {
  for (const [before, after, result] of [
    [500, 500, 'failed'],
    [500, 200, 'ok'],
    [503, 503, 'ok'],
    [503, 500, 'failed'],
  ] as const) {
    const shop = await Shop.open();
    shop.status = before;
    assert.deepEqual(
      [before, after, await change(shop, 'restart', after)],
      [before, after, result],
    );
  }
});

test('[EDG101] a maintenance page excuses a 503 after an undone release, and after a stop', async () => {
  const shop = await Shop.open();
  assert.match(await shop.deploy({ web: web('crash'), api: api('1') }), /^rolled-back/);
  shop.status = 503;
  assert.equal(await shop.deploy({ web: web('3'), api: api('1') }), 'ok');
  await stop(shop);
  assert.equal(await change(shop, 'start', 503), 'ok');
});

test('[EDG101] the 503 of a failed release that still runs excuses no later change', async () => {
  const shop = await Shop.open();
  const staying = { ...web('2'), deploy: { update_config: { failure_action: 'pause' } } };
  const endsAfter = (method: string): boolean => {
    if (method === 'UpdateService') shop.status = 503;
    return false;
  };
  assert.match(await shop.deploy({ web: staying, api: api('1') }, { endsAfter }), /got 503/);
  assert.equal(await change(shop, 'restart', 503), 'failed');
  assert.match(await shop.deploy({ web: web('crash'), api: api('1') }), /^rolled-back/);
  assert.match(await shop.deploy({ web: web('3'), api: api('1') }), /got 503/);
});

test("[EDG64] an earlier error fails no deploy that leaves the route's service alone", async () => {
  const shop = await Shop.open();
  shop.status = 500;
  assert.equal(
    await shop.deploy({ web: web('1'), api: api('1'), mail: { image: 'mail:1' } }),
    'ok',
  );
});

test('[EDG102] a rollout warns of failing requests only if the leader goes on listing them', async () => {
  for (const [endsMs, warning] of [
    [2000, undefined],
    [60_000, 'route-errors'],
  ] as const) {
    const shop = await Shop.open();
    shop.listedAs = 'route-errors';
    shop.listed.add('shop_web');
    shop.world.after(endsMs, () => shop.listed.clear());
    const events = followRollout(shop.connect(), [{ id: webOf(shop).id, name: 'shop_web' }]);
    const last = (await shop.nodes.during(Array.fromAsync(events))).at(-1);
    assert.ok(last?.type === 'converged');
    assert.equal(last.warning?.code, warning);
  }
});
