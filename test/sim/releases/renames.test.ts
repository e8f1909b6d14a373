/** A rename that fails after the old service was pruned. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { api, Shop, web } from './shop.ts';

const frontOf = (key: string): object => ({ ...web('1'), depends_on: [key] });

test('[RLS30] each rollback restores the pruned service and restarts its client once', async () => {
  for (const options of [{}, { atomic: true }, { isDetached: true }]) {
    const single = { ...api('1'), deploy: { update_config: { order: 'stop-first' } } };
    const shop = await Shop.open({ web: frontOf('api'), api: single });
    await shop.deploy(
      { web: frontOf('backend'), backend: api('2'), other: api('crash') },
      { ...options, prune: true },
    );
    await shop.settle();
    assert.deepEqual(shop.running, ['api:1', 'web:1']);
    assert.equal(shop.nodes.service('shop_web')?.spec.task.forceUpdate, 1);
    assert.match(String(shop.history), /rolled back/);
  }
});

test('[RLS31] a renamed API that crashes changes neither the old one nor its client', async () => {
  const shop = await Shop.open({ web: frontOf('api') });
  const versions = () =>
    ['shop_web', 'shop_api'].map((name) => shop.nodes.service(name)?.specVersion);
  const before = versions();
  await shop.deploy({ web: frontOf('backend'), backend: api('crash') }, { prune: true });
  await shop.settle();
  assert.deepEqual([shop.running, versions()], [['api:1', 'web:1'], before]);
  assert.equal(shop.nodes.service('shop_backend'), undefined);
  assert.match(String(shop.history), /rolled back/);
});

test('[RLS35] the old API serves until its successor listens, or has had a minute for that', async () => {
  for (const listens of [true, false]) {
    const shop = await Shop.open({ web: frontOf('api') });
    const seen: boolean[] = [];
    shop.notListening = true;
    shop.world.after(30_000, () => void (shop.notListening = !listens));
    for (const ms of [29_000, 55_000, 120_000])
      shop.world.after(ms, () => void seen.push(shop.running.includes('api:1')));
    const services = { web: frontOf('backend'), backend: api('2') };
    assert.equal(await shop.deploy(services, { prune: true }), 'ok');
    await shop.settle();
    assert.deepEqual(seen, [true, !listens, false]);
  }
});

test('[RLS35] a successor that crashes late without ever listening gets no clients', async () => {
  const shop = await Shop.open({ web: frontOf('api') });
  const { id } = shop.nodes.service('shop_api') ?? assert.fail();
  shop.notListening = true;
  shop.nodes.onStart = (engine, container) =>
    void shop.world.after(20_000, () => engine.crash(container));
  await shop.deploy({ web: frontOf('backend'), backend: api('2') }, { prune: true });
  await shop.settle();
  assert.deepEqual([shop.running, shop.nodes.service('shop_api')?.id], [['api:1', 'web:1'], id]);
  assert.match(String(shop.history), /rolled back/);
});

const client = (tag: string, needs: object): object => ({
  ...api(tag),
  depends_on: needs,
  deploy: { update_config: { order: 'stop-first' } },
});
const db = (tag: string) => ({ image: `db:${tag}`, restart: 'always', volumes: ['data:/data'] });

test('[SVC133] an undo starts clients that still name a database which was renamed and upgraded', async () => {
  const shop = await Shop.open({ api: client('1', ['db']), db: db('1') });
  const renamed = { web: web('1'), postgres: db('2') };
  const job = { image: 'job:crash', depends_on: ['postgres'] };
  const needs = { job: { condition: 'service_completed_successfully' } };
  const first = await shop.deploy({ ...renamed, job, api: client('2', needs) }, { prune: true });
  assert.match(first, /shop_postgres keeps its new image/);
  await shop.settle();
  assert.equal(shop.nodes.service('shop_db'), undefined);
  const second = { ...renamed, api: client('crash', ['postgres']) };
  assert.match(await shop.deploy(second, { prune: true }), /^rolled-back: /);
  await shop.settle();
  assert.deepEqual(shop.running, ['api:1', 'db:2', 'web:1']);
});
