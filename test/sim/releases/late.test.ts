/** What happens after a release's tasks have started well. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CHECK, stackKey } from '../../../src/main/workloads/releases/stored.ts';
import { planRollback } from '../../../src/shared/client/deploy/rollback/rollback.ts';
import { followRollout } from '../../../src/shared/client/rollout/rollout.ts';
import type { StoredCheck } from '../../../src/shared/wire/gen/releases.ts';
import { UpdateStatusUpdateState } from '../../../src/shared/wire/gen/types.ts';
import { api, imageOf, Shop, web } from './shop.ts';

const NEXT = { web: web('2'), api: api('2') };
const FRONT = { web: { ...web('1'), depends_on: ['api'] } };
const RENAMED = { web: { ...web('2'), depends_on: ['backend'] }, backend: api('2') };
const UNHEALTHY = 'dockerexec: unhealthy container';
const db = { image: 'db:1', restart: 'always' };

function crashApiAfter({ nodes, world }: Shop, ms: number): void {
  nodes.onStart = (engine, container) => {
    if (imageOf(container.task) !== 'api:2') return;
    world.after(ms, () => {
      if (container.isRunning) engine.crash(container);
    });
  };
}

function crash({ nodes }: Shop, image: string, err?: string): void {
  for (const engine of nodes.engines)
    for (const each of engine.running) if (imageOf(each.task) === image) engine.crash(each, err);
}

function breakApi(shop: Shop): void {
  shop.broken.add('api:2');
  crash(shop, 'api:2');
}

/** Returns when the third task of an API whose tasks crash after `runMs` has run for `sinceMs`. */
async function crashLoop(runMs: number, sinceMs: number, crashes = Infinity): Promise<Shop> {
  const shop = await Shop.open({ api: api('2') });
  let starts = 0;
  shop.nodes.onStart = (engine, container) => {
    if (imageOf(container.task) === 'api:2' && ++starts <= crashes)
      shop.world.after(runMs, () => engine.crash(container));
  };
  crash(shop, 'api:2');
  const hasStarted = (): boolean => starts >= 3;
  while (!hasStarted()) await shop.world.pass(100);
  await shop.world.pass(sinceMs);
  shop.listed.add('shop_api');
  return shop;
}

test('[RLS34] an unchanged deploy fails at any moment of a crash loop', async () => {
  for (const sinceMs of [0, 1000, 5000]) {
    const shop = await crashLoop(4000, sinceMs);
    assert.match(await shop.deploy({ ...NEXT, web: web('1') }), /^failed: .*api keeps failing/);
  }
});

test('[RLS17] [RLS34] a slow crash loop is not blamed on the release', async () => {
  const shop = await crashLoop(30_000, 12_000);
  assert.match(await shop.deploy(NEXT), /failing before this release too\nthe other services run/);
  assert.equal(shop.image('web'), 'web:2');
});

test('[RLS34] a recovered service passes, at once if it is no longer listed', async () => {
  const shop = await crashLoop(4000, 1000, 2);
  const same = { ...NEXT, web: web('1') };
  assert.equal(await shop.deploy(same, { timeoutMs: 50_000 }), 'ok');
  shop.listed.clear();
  assert.equal(await shop.deploy(same, { timeoutMs: 5000 }), 'ok');
});

test('[RLS34] a wait that a slow crash loop outlasts warns while the loop is listed', async () => {
  const shop = await crashLoop(90_000, 1000);
  const { id } = shop.nodes.service('shop_api') ?? assert.fail();
  async function warning(): Promise<string | undefined> {
    const events = followRollout(shop.connect(), [{ id, name: 'shop_api' }]);
    const last = (await shop.nodes.during(Array.fromAsync(events))).at(-1);
    assert.ok(last?.type === 'converged');
    return last.warning?.message;
  }
  assert.match((await warning()) ?? '', /still lists it as crashing/);
  shop.listed.clear();
  assert.equal(await warning(), undefined);
});

test('[RLS34] the warning does not suggest that an unhealthy service has recovered', async () => {
  const shop = await Shop.open({ api: api('2') });
  const { id } = shop.nodes.service('shop_api') ?? assert.fail();
  shop.listed.add('shop_api');
  shop.listedAs = 'unhealthy';
  const events = followRollout(shop.connect(), [{ id, name: 'shop_api' }]);
  const last = (await shop.nodes.during(Array.fromAsync(events))).at(-1);
  assert.ok(last?.type === 'converged');
  assert.match(last.warning?.message ?? '', /^"skein problems" lists it as unhealthy/);
});

test('[RLS34] one crash during the deploy fails the release, also after the update has completed', async () => {
  const slow = { ...web('2'), deploy: { update_config: { monitor: '1m' } } };
  for (const isDetached of [false, true]) {
    const shop = await Shop.open();
    shop.world.after(30_000, () => crash(shop, 'api:2'));
    await shop.deploy({ ...NEXT, web: slow }, { isDetached });
    await shop.settle();
    assert.deepEqual([shop.running, shop.history[1]], [['api:1', 'web:1'], 'failed (rolled back)']);
  }
});

test('[RLS34] a crash fails the release while the deploy waits only for the visitors of an unchanged service', async () => {
  const shop = await Shop.open();
  shop.nodes.onStart = (engine, container) => {
    if (imageOf(container.task) === 'api:paths')
      shop.world.after(9500, () => container.isRunning && engine.crash(container));
  };
  assert.match(await shop.deploy({ web: web('1'), api: api('paths') }), /^rolled-back: /);
  assert.deepEqual(shop.running, ['api:1', 'web:1']);
});

test('[RLS34] a crash that the update config tolerates fails no release', async () => {
  const slow = { ...web('2'), deploy: { update_config: { monitor: '1m' } } };
  for (const update_config of [
    { monitor: '5s' },
    { failure_action: 'continue' },
    { max_failure_ratio: 1 },
  ]) {
    const shop = await Shop.open();
    shop.world.after(30_000, () => crash(shop, 'api:2'));
    assert.equal(
      await shop.deploy({ web: slow, api: { ...api('2'), deploy: { update_config } } }),
      'ok',
    );
  }
});

test('[RLS17] one crash of each replica does not excuse a bad release', async () => {
  const shop = await Shop.open({ api: { ...api('1'), scale: 2 } });
  crash(shop, 'api:1');
  await shop.world.pass(8000);
  assert.deepEqual(shop.running, ['api:1', 'api:1', 'web:1']);
  await shop.deploy({ ...NEXT, api: { ...api('crash'), scale: 2 } });
  assert.deepEqual([shop.history[1], shop.image('web')], ['failed (rolled back)', 'web:1']);
});

const checked = (times: object) => ({ healthcheck: { test: 'check', ...times } });

test('[RLS36] a crash or a failed health check after the deploy undoes nothing', async () => {
  for (const fail of [breakApi, (shop: Shop) => crash(shop, 'api:2', UNHEALTHY)]) {
    const shop = await Shop.open();
    assert.equal(await shop.deploy({ ...NEXT, api: { ...api('2'), ...checked({}) } }), 'ok');
    fail(shop);
    await shop.settle();
    assert.deepEqual([shop.history, shop.image('api')], [['succeeded', 'succeeded'], 'api:2']);
  }
});

test('[RLS36] the leader removes the check that version 0.4 kept for a successful release', async () => {
  const shop = await Shop.open();
  const { store } = shop.nodes.stage;
  const checks = () => store.view((view) => CHECK.all(view));
  let open: StoredCheck | undefined;
  shop.world.after(3000, () => void ([open] = checks()));
  assert.equal(await shop.deploy(NEXT), 'ok');
  const { check, ...rest } = open ?? assert.fail();
  const failures = [{ service: 'shop_api', cause: 'tasks' }];
  const kept = { ...rest, check: { ...check, failures }, hasPassed: true };
  await shop.nodes.write((tx) => CHECK.put(tx, () => 'kept', kept, stackKey('shop')));
  breakApi(shop);
  await shop.settle();
  assert.deepEqual(
    [shop.history, shop.image('api'), checks()],
    [['succeeded', 'succeeded'], 'api:2', []],
  );
});

const writer = (tag: string) => ({ web: { ...web(tag), volumes: ['data:/data'] }, api: api('1') });

test('[RLS30] a renamed API outlives its old client, with or without the command', async () => {
  for (const isDetached of [false, true]) {
    const shop = await Shop.open(FRONT);
    let hasGap = false;
    for (let ms = 0; ms < 40_000; ms += 100) {
      shop.world.after(ms, () => {
        hasGap ||= shop.running.includes('web:1') && shop.image('api') === undefined;
      });
    }
    assert.equal(await shop.deploy(RENAMED, { prune: true, isDetached }), 'ok');
    await shop.settle();
    assert.deepEqual([hasGap, shop.running], [false, ['api:2', 'web:2']]);
    const listing = shop.connect().releases.ListReleases({ stack: 'shop' });
    const [newest] = (await shop.nodes.during(listing)).releases;
    assert.deepEqual([newest?.outcome, newest?.current], ['succeeded', true]);
  }
});

test('[RLS30] when a rename is undone, the new API outlives its client', async () => {
  for (const atomic of [false, true]) {
    const shop = await Shop.open(FRONT);
    // MNG84 excuses exits while the old API is still new.
    await shop.settle();
    let [hasGap, hasSwitched] = [false, false];
    for (let ms = 0; ms < 150_000; ms += 100) {
      shop.world.after(ms, () => {
        hasSwitched ||= shop.running.includes('web:2');
        hasGap ||= shop.running.includes('web:2') && shop.image('backend') === undefined;
      });
    }
    crashApiAfter(shop, 12_000);
    assert.match(await shop.deploy(RENAMED, { prune: true, atomic }), /^rolled-back: /);
    // The client has gone back by an ordinary update, not as a failed service.
    const { updateStatus } = shop.nodes.service('shop_web') ?? assert.fail();
    assert.deepEqual([hasSwitched, updateStatus?.state], [true, UpdateStatusUpdateState.COMPLETED]);
    await shop.settle();
    assert.deepEqual(
      [hasGap, shop.running, shop.image('backend')],
      [false, ['api:1', 'web:1'], undefined],
    );
  }
});

test('[RLS31] a successor that listens and then crashes gets no clients', async () => {
  const shop = await Shop.open(FRONT);
  const before = shop.nodes.service('shop_web')?.specVersion;
  crashApiAfter(shop, 4500);
  assert.match(await shop.deploy(RENAMED, { prune: true }), /^rolled-back: /);
  assert.deepEqual(shop.nodes.service('shop_web')?.specVersion, before);
});

test('[RLS33] the undo does not wait for the monitor period of the front end', async () => {
  const shop = await Shop.open();
  const slow = { ...web('2'), deploy: { update_config: { monitor: '5m' } } };
  await shop.deploy({ web: slow, api: api('crash') }, { isDetached: true });
  await shop.settle();
  assert.deepEqual(shop.running, ['api:1', 'web:1']);
});

test('[RLS17] a rollback returns to a good release beside a failing service', async () => {
  const shop = await Shop.open({ db });
  shop.broken.add('db:1');
  crash(shop, 'db:1');
  await shop.world.pass(20_000);
  for (const tag of ['2', '3']) await shop.deploy({ web: web(tag), api: api(tag), db });
  const { release } = await shop.nodes.during(planRollback(shop.connect(), 'shop'));
  assert.equal(release.number, 2);
});

test('[RLS14] a rollback without a number does not leave the release that an undo has restored', async () => {
  const shop = await Shop.open();
  assert.equal(await shop.deploy(NEXT), 'ok');
  shop.broken.add('api:3');
  await shop.deploy({ web: web('3'), api: api('3') });
  await shop.nodes.during(
    assert.rejects(planRollback(shop.connect(), 'shop'), /release, 2, already runs/),
  );
});

test('[RLS14] a rollback without a number does not skip the last good release when its tasks fail too', async () => {
  const shop = await Shop.open(writer('1'));
  assert.equal(await shop.deploy(writer('2')), 'ok');
  shop.broken.add('web:2').add('web:3');
  assert.match(await shop.deploy(writer('3')), /the rollback did not finish/);
  await shop.nodes.during(
    assert.rejects(planRollback(shop.connect(), 'shop'), /release, 2, already runs/),
  );
});

test('[DOC156] a node learns which task is a migration, also in the deploy that adds it', async () => {
  const server = { ...api('1'), volumes: ['data:/data'] };
  const shop = await Shop.open({ api: server });
  const labeled: string[] = [];
  shop.nodes.onStart = (engine, container) => {
    const image = imageOf(container.task);
    if ('com.skein.migration' in container.task.annotations.labels) labeled.push(image);
    if (image.startsWith('migrate')) shop.world.after(1000, () => engine.complete(container));
  };
  const depends_on = { migrate: { condition: 'service_completed_successfully' } };
  for (const tag of ['2', '3']) {
    const migrate = { image: `migrate:${tag}`, volumes: server.volumes };
    const next = { image: `api:${tag}`, volumes: server.volumes, depends_on };
    assert.equal(await shop.deploy({ web: web('1'), api: next, migrate }), 'ok');
  }
  assert.deepEqual(labeled, ['migrate:2', 'migrate:3']);
});

test('[DOC156] a service that has finished before counts as a migration without being awaited', async () => {
  const server = { ...api('1'), volumes: ['data:/data'] };
  const shop = await Shop.open({ api: server });
  const labeled: string[] = [];
  shop.nodes.onStart = (engine, container) => {
    const image = imageOf(container.task);
    if ('com.skein.migration' in container.task.annotations.labels) labeled.push(image);
    if (image.startsWith('migrate')) shop.world.after(1000, () => engine.complete(container));
  };
  for (const tag of ['2', '3']) {
    const migrate = { image: `migrate:${tag}`, volumes: server.volumes, restart: 'on-failure' };
    const next = { ...server, image: `api:${tag}` };
    assert.equal(await shop.deploy({ web: web('1'), api: next, migrate }), 'ok');
  }
  assert.deepEqual(labeled, ['migrate:3']);
});
