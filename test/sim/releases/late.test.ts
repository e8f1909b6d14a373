/** What happens after a release's tasks have started well. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { volumeRecords } from '../../../src/main/workloads/volumes/stored.ts';
import { planRollback } from '../../../src/shared/client/deploy/rollback/rollback.ts';
import { followRollout } from '../../../src/shared/client/rollout/rollout.ts';
import { timestampOf } from '../../../src/shared/model/time.ts';
import { withContainer } from '../../../src/shared/spec/edit.ts';
import { NodeSpecAvailability } from '../../../src/shared/wire/gen/specs.ts';
import { VolumeRewind } from '../../../src/shared/wire/gen/volume_records.ts';
import { JobRunner } from '../volumes/job-runner.ts';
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

test('[RLS17] one crash of each replica does not excuse a bad release', async () => {
  const shop = await Shop.open({ api: { ...api('1'), scale: 2 } });
  crash(shop, 'api:1');
  await shop.world.pass(8000);
  assert.deepEqual(shop.running, ['api:1', 'api:1', 'web:1']);
  await shop.deploy({ ...NEXT, api: { ...api('crash'), scale: 2 } });
  assert.deepEqual([shop.history[1], shop.image('web')], ['failed (rolled back)', 'web:1']);
});

const checked = (times: object) => ({ healthcheck: { test: 'check', ...times } });

test('[RLS35] the first unhealthy task undoes the release, however slow its check', async () => {
  for (const [check, verdictMs, undoMs] of [
    [checked({}), 90_000, 4000],
    [checked({ interval: '2m' }), 360_000, 4000],
    [checked({ interval: '10s' }), 40_000, 14_000],
    [{}, 190_000, 34_000],
  ] as const) {
    const shop = await Shop.open();
    assert.equal(await shop.deploy({ ...NEXT, api: { ...api('2'), ...check } }), 'ok');
    await shop.world.pass(verdictMs);
    crash(shop, 'api:2', UNHEALTHY);
    await shop.world.pass(undoMs);
    assert.deepEqual([shop.image('api'), (await shop.problems()).length], ['api:1', 1]);
    await shop.settle();
    assert.deepEqual([shop.running, shop.history[1]], [['api:1', 'web:1'], 'failed (rolled back)']);
  }
});

test('[RLS93] [RLS35] failures that begin after two minutes undo nothing', async () => {
  for (const fail of [breakApi, (shop: Shop) => crash(shop, 'api:2', UNHEALTHY)]) {
    const shop = await Shop.open();
    const check = checked({ interval: '2s', timeout: '1s' });
    await shop.deploy({ ...NEXT, api: { ...api('2'), ...check } });
    await shop.settle();
    fail(shop);
    await shop.settle();
    assert.deepEqual(shop.history, ['succeeded', 'succeeded']);
  }
});

test('[RLS93] late crashes undo the release, also through an election', async () => {
  for (const ms of [12_000, 40_000]) {
    const shop = await Shop.open();
    crashApiAfter(shop, ms);
    const result = await shop.deploy(NEXT);
    shop.world.after(20_000, shop.nodes.stage.begin);
    await shop.settle();
    assert.deepEqual([shop.running, shop.history[1]], [['api:1', 'web:1'], 'failed (rolled back)']);
    assert.equal((await shop.problems()).length, result === 'ok' ? 1 : 0);
  }
});

test('[RLS93] one crash, or a loop while the database is down, undoes nothing', async () => {
  for (const broken of [[], ['db:1', 'api:2']]) {
    const shop = await Shop.open({ db });
    assert.equal(await shop.deploy({ ...NEXT, db }), 'ok');
    for (const image of broken) shop.broken.add(image);
    for (const image of [...broken, 'api:2']) crash(shop, image);
    await shop.settle();
    assert.deepEqual(shop.history, ['succeeded', 'succeeded']);
  }
});

test('[RLS93] with its own failure action, the release fails and stays', async () => {
  const shop = await Shop.open();
  const paused = { ...api('2'), deploy: { update_config: { failure_action: 'pause' } } };
  assert.equal(await shop.deploy({ ...NEXT, api: paused }), 'ok');
  breakApi(shop);
  await shop.settle();
  assert.deepEqual(
    [shop.history[1], shop.image('api'), shop.image('web')],
    ['failed', 'api:2', 'web:2'],
  );
  assert.equal((await shop.problems()).length, 1);
});

test('[RLS93] an unchanged deploy does not end the watch', async () => {
  const shop = await Shop.open();
  await shop.deploy(NEXT);
  await shop.deploy(NEXT);
  breakApi(shop);
  await shop.settle();
  assert.deepEqual(shop.history, ['succeeded', 'failed (rolled back)']);
});

test('[RLS93] a service update ends the watch', async () => {
  const shop = await Shop.open();
  await shop.deploy(NEXT);
  const { id, meta, spec } = shop.nodes.service('shop_web') ?? assert.fail();
  const update = {
    serviceId: id,
    serviceVersion: meta.version,
    spec: withContainer(spec, { image: 'web:3' }),
  };
  await shop.nodes.during(shop.connect().control.UpdateService(update));
  breakApi(shop);
  await shop.settle();
  assert.deepEqual([shop.history[1], shop.image('api')], ['succeeded', 'api:2']);
});

const writer = (tag: string) => ({ web: { ...web(tag), volumes: ['data:/data'] }, api: api('1') });

test('[RLS93] a drain that moves the data does not end the watch', async () => {
  const shop = await Shop.open(writer('1'), 1n, 2);
  const { nodes, world } = shop;
  const runners = new Map<string, JobRunner>();
  for (const engine of nodes.engines) runners.set(engine.id, new JobRunner(nodes, engine, runners));
  for (const runner of runners.values()) runner.start();
  assert.equal(await shop.deploy(writer('2')), 'ok');
  const home = (): string => nodes.records('shop_data')[0]?.home?.nodeId ?? assert.fail();
  const drained = home();
  await nodes.setNode(drained, { availability: NodeSpecAvailability.DRAIN });
  await world.pass(60_000);
  assert.notEqual(home(), drained);
  shop.broken.add('web:2');
  crash(shop, 'web:2');
  await shop.settle();
  assert.deepEqual([shop.history[1], shop.running], ['failed (rolled back)', ['api:1', 'web:1']]);
});

test('[RLS93] a restore ends the watch', async () => {
  const shop = await Shop.open(writer('1'));
  assert.equal(await shop.deploy(writer('2')), 'ok');
  await shop.world.pass(5000);
  const rewinds = [VolumeRewind.create({ at: timestampOf(shop.nodes.stage.nowMs()) })];
  await shop.nodes.write((tx) => {
    for (const { id, value } of volumeRecords.all(tx))
      volumeRecords.update(tx, id, { ...value, rewinds });
  });
  shop.broken.add('web:2');
  crash(shop, 'web:2');
  await shop.settle();
  assert.deepEqual([shop.history[1], shop.image('web')], ['succeeded', 'web:2']);
});

const on = (id: string) => ({ deploy: { placement: { constraints: [`node.id==${id}`] } } });

const placed = (tag: string) => ({
  web: { ...web(tag), ...on('n1') },
  api: { ...api(tag), ...on('n1') },
  db: { ...db, ...on('n2') },
});

test("[RLS93] crashes after the loss of the database's node do not count", async () => {
  const shop = await Shop.open(placed('1'), 1n, 2);
  assert.equal(await shop.deploy(placed('2')), 'ok');
  const lost = shop.nodes.engines[1] ?? assert.fail();
  lost.isCutOff = true;
  breakApi(shop);
  await shop.settle();
  assert.deepEqual([shop.history[1], shop.image('api')], ['succeeded', 'api:2']);
});

test("[RLS35] a quick check that notices the loss of the database's node first undoes nothing", async () => {
  for (const check of [checked({ interval: '1s' }), {}]) {
    const shop = await Shop.open(placed('1'), 1n, 2);
    const next = placed('2');
    assert.equal(await shop.deploy({ ...next, api: { ...next.api, ...check } }), 'ok');
    await shop.world.pass(30_000);
    (shop.nodes.engines[1] ?? assert.fail()).isCutOff = true;
    await shop.world.pass(3000);
    crash(shop, 'api:2', UNHEALTHY);
    await shop.settle();
    assert.deepEqual([shop.history[1], shop.image('api')], ['succeeded', 'api:2']);
  }
});

test('[RLS93] a later release ends the watch', async () => {
  const shop = await Shop.open();
  await shop.deploy(NEXT);
  await shop.deploy({ ...NEXT, web: web('3') });
  breakApi(shop);
  await shop.settle();
  assert.deepEqual([shop.image('api'), shop.image('web')], ['api:2', 'web:3']);
});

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
    assert.equal(await shop.deploy(RENAMED, { prune: true, atomic }), 'ok');
    let hasGap = false;
    for (let ms = 0; ms < 150_000; ms += 100) {
      shop.world.after(ms, () => {
        hasGap ||= shop.running.includes('web:2') && shop.image('backend') === undefined;
      });
    }
    breakApi(shop);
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
