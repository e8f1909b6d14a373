/** A restored cluster's services, on a node from the backup (n1) and on a new one (n2). */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  heldServiceIds,
  heldServicesOf,
} from '../../../src/main/workloads/volumes/backups/held-services.ts';
import { holdBackups, resumeBackups } from '../../../src/main/workloads/volumes/backups/hold.ts';
import { DEFAULTS_LABEL } from '../../../src/shared/model/compose-defaults.ts';
import { withContainer } from '../../../src/shared/spec/edit.ts';
import { NodeSpecAvailability } from '../../../src/shared/wire/gen/specs.ts';
import { api, imageOf, Shop, web } from './shop.ts';

const { ACTIVE, PAUSE } = NodeSpecAvailability;

const billing = (tag: string): object => ({ image: `billing:${tag}`, restart: 'always' });
const SERVICES = {
  web: { ...web('1'), depends_on: ['api'] },
  api: api('1'),
  billing: { ...billing('1'), deploy: { labels: { [DEFAULTS_LABEL]: 'swarm' } } },
  agent: { image: 'agent:1', restart: 'always', deploy: { mode: 'global' } },
  report: { image: 'report:1', 'x-skein': { schedule: '* * * * *' } },
};

/** Everything has run on n1. `started` has the images that start on n2. */
async function restored(isLost: boolean): Promise<{ shop: Shop; started: Set<string> }> {
  const shop = new Shop(1n, 2);
  const { nodes, world } = shop;
  const started = new Set<string>();
  nodes.onStart = (engine, container) => {
    if (engine.id === 'n2') started.add(imageOf(container.task));
    if (imageOf(container.task) === 'report:1') world.after(300, () => engine.complete(container));
  };
  await nodes.open();
  await nodes.setNode('n2', { availability: PAUSE });
  assert.equal(await shop.deploy(SERVICES), 'ok');
  await nodes.write((tx) => holdBackups(tx, 'hold', { ...heldServicesOf(tx), nodeIds: ['n1'] }));
  await nodes.setNode('n2', { availability: ACTIVE });
  if (isLost) nodes.engines[0]?.shutDown();
  await world.pass(600_000);
  assert.deepEqual([...started], []);
  return { shop, started };
}

const ALL = ['agent:1', 'api:1', 'billing:1', 'report:1', 'web:1'];

test('[BAK140] no replica, global task or scheduled run starts on a new node before the resume', async () => {
  const { shop, started } = await restored(true);
  shop.nodes.stage.begin();
  await shop.settle();
  assert.deepEqual([...started], []);
  const errors = shop.nodes.wanted('shop_billing').map(({ status }) => status.err);
  assert.match(errors.join(), /skein backup resume.*skein service start shop_billing/);
  assert.match(shop.nodes.wanted('shop_report')[0]?.status.err ?? '', /skein service restart /);
  await shop.nodes.write((tx) => resumeBackups(tx, shop.world.env(shop.nodes.stage.nowMs)));
  await shop.settle();
  assert.deepEqual([...started].toSorted(), ALL);
});

test('[BAK141] "service start" starts a service and its dependencies, and no other', async () => {
  const { shop, started } = await restored(true);
  const serviceId = shop.nodes.service('shop_web')?.id ?? assert.fail();
  const start = () => shop.nodes.during(shop.connect().operator.StartService({ serviceId }));
  assert.deepEqual([(await start()).changed, (await start()).changed], [true, false]);
  await shop.settle();
  assert.deepEqual([...started], ['api:1', 'web:1']);
});

test('[BAK141] "service restart" starts a service and its dependencies, and no other', async () => {
  const { shop, started } = await restored(true);
  const serviceId = shop.nodes.service('shop_web')?.id ?? assert.fail();
  await shop.nodes.during(shop.connect().operator.RestartService({ serviceId }));
  await shop.settle();
  assert.deepEqual([...started].toSorted(), ['api:1', 'web:1']);
});

test('[BAK141] an unchanged deploy starts its stack, and its plan says so', async () => {
  const { shop, started } = await restored(true);
  const notes: string[] = [];
  const onPlan = (plan: { notes?: readonly string[] }): void =>
    void notes.push(...(plan.notes ?? []));
  assert.equal(await shop.deploy(SERVICES, { onPlan }), 'ok');
  assert.match(notes.join(), /restored.*shop_billing/);
  await shop.settle();
  assert.deepEqual([...started].toSorted(), ALL);
});

test('[BAK141] a deploy never starts the restored spec of a service that it changes or removes', async () => {
  const { shop, started } = await restored(true);
  const services = { web: SERVICES.web, api: api('2'), billing: billing('2') };
  assert.equal(await shop.deploy(services, { prune: true }), 'ok');
  assert.deepEqual([...started].toSorted(), ['api:2', 'billing:2', 'web:1']);
});

const lasting = (images: readonly string[]) => images.filter((image) => image !== 'report:1');

test('[BAK142] a node from the backup keeps its tasks, and restarts them', async () => {
  const { shop, started } = await restored(false);
  const [survivor = assert.fail()] = shop.nodes.engines;
  const before = shop.running;
  for (const container of survivor.running) survivor.crash(container);
  await shop.settle();
  assert.deepEqual([lasting(shop.running), [...started]], [lasting(before), []]);
  assert.equal(lasting(before).length, 4);
});

test('[BAK142] an update leaves a held service on its node from the backup', async () => {
  const { shop, started } = await restored(false);
  const { id, meta, spec } = shop.nodes.service('shop_billing') ?? assert.fail();
  const changed = withContainer(spec, { image: 'billing:2' });
  const request = { serviceId: id, serviceVersion: meta.version, spec: changed };
  await shop.nodes.during(shop.connect().control.UpdateService(request));
  await shop.settle();
  assert.deepEqual([shop.running.includes('billing:2'), [...started]], [true, []]);
});

test('[BAK140] a rollback that the leader finishes by itself ends no hold', async () => {
  const shop = await Shop.open();
  await shop.deploy({ web: web('1'), api: api('crash') }, { atomic: true, isDetached: true });
  await shop.nodes.write((tx) => holdBackups(tx, 'hold', heldServicesOf(tx)));
  assert.equal(shop.history.length, 2);
  await shop.settle();
  const held = shop.nodes.stage.store.view(heldServiceIds);
  assert.equal(shop.history[1], 'failed (rolled back)');
  assert.ok(held.includes(shop.nodes.service('shop_web')?.id ?? ''));
});
