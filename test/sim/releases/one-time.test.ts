/** Services without `restart` that run once, or fail. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Plan } from '../../../src/shared/client/deploy/steps.ts';
import { RESTART_DEFAULT_LABEL } from '../../../src/shared/model/services/default-restart.ts';
import { withServiceLabel } from '../../../src/shared/model/services/job-runs.ts';
import { CAUSE_WORDS } from '../../../src/shared/model/tasks/task-cause.ts';
import { NodeSpecAvailability } from '../../../src/shared/wire/gen/specs.ts';
import { RUNS_LONG } from '../../support/long.ts';
import { api, imageOf, Shop, web } from './shop.ts';

/** Images of `seed` without `crash` complete. Returns how often an image has started. */
function countStarts({ nodes, world }: Shop): (image: string) => number {
  const started: string[] = [];
  const { onStart } = nodes;
  nodes.onStart = (engine, container) => {
    started.push(imageOf(container.task));
    if (/^seed:\d/.test(imageOf(container.task)))
      world.after(300, () => engine.complete(container));
    onStart(engine, container);
  };
  return (image) => started.filter((each) => each === image).length;
}

function crash({ nodes }: Shop, image: string, err?: string): void {
  const engine = nodes.engines[0] ?? assert.fail();
  engine.crash(engine.running.find(({ task }) => imageOf(task) === image) ?? assert.fail(), err);
}

test('[MNG200] [MNG9] a service that fails in a first deploy runs once, and once more in the next', async () => {
  for (const isDetached of [false, true]) {
    const shop = new Shop(1n);
    const starts = countStarts(shop);
    await shop.nodes.open();
    for (const expected of [1, 2]) {
      await shop.deploy({ api: api('1'), seed: { image: 'seed:crash' } }, { isDetached });
      await shop.settle();
      assert.deepEqual([starts('seed:crash'), shop.history.at(-1)], [expected, 'failed']);
    }
  }
});

test('[MNG200] a failed service is restarted if it has a restart policy, a port or a dependency that is starting', async () => {
  for (const more of [{ restart: 'on-failure' }, { expose: [80] }, { depends_on: ['api'] }]) {
    const shop = new Shop(1n);
    const starts = countStarts(shop);
    await shop.nodes.open();
    await shop.deploy({ api: api('1'), seed: { image: 'seed:crash', ...more } });
    await shop.world.pass(20_000);
    assert.ok(starts('seed:crash') > 1, JSON.stringify(more));
  }
});

const WORKER = { image: 'worker:1' };

/** Whether the worker runs again after it has failed with `err`. */
async function returns(shop: Shop, err?: string): Promise<boolean> {
  crash(shop, 'worker:1', err);
  await shop.settle();
  return shop.running.includes('worker:1');
}

test('[MNG200] [MNG9] a service without a restart policy that fails long after its deploy stays down until the next one, even if a reboot had restarted it', async () => {
  for (const more of [{}, { depends_on: ['api'] }]) {
    const services = { api: api('1'), worker: { ...WORKER, ...more } };
    const shop = await Shop.open(services);
    await shop.settle();
    assert.equal(await returns(shop, CAUSE_WORDS.hostRestart), true);
    assert.equal(await returns(shop, CAUSE_WORDS.engineRestart), true);
    assert.equal(await returns(shop), false);
    assert.equal(await shop.deploy(services), 'ok');
    assert.ok(shop.running.includes('worker:1'));
  }
});

test('[MNG200] a worker returns after its server is lost', async () => {
  const shop = await Shop.open({ worker: WORKER }, 1n, 2);
  const [home = assert.fail()] = shop.nodes.runsOn('shop_worker');
  home.shutDown();
  await shop.world.pass(600_000);
  assert.ok(shop.running.includes('worker:1'));
});

test('[MNG200] a worker returns if its dependency is down, or has just returned from a reboot', async () => {
  const causes: Record<string, (shop: Shop) => Promise<unknown> | void> = {
    crashed: (shop) => crash(shop, 'api:1'),
    rebooted: (shop) => {
      crash(shop, 'api:1', CAUSE_WORDS.hostRestart);
      return shop.world.pass(10_000);
    },
    stopped: async (shop) => {
      const serviceId = shop.nodes.service('shop_api')?.id ?? assert.fail();
      await shop.nodes.during(shop.connect().operator.StopService({ serviceId }));
      await shop.settle();
    },
  };
  for (const [name, cause] of Object.entries(causes)) {
    const shop = await Shop.open({ worker: { ...WORKER, depends_on: ['api'] } });
    await shop.world.pass(600_000);
    await cause(shop);
    assert.ok(await returns(shop), name);
  }
});

test('[MNG201] a worker of version 0.8 keeps its restarts until its next change, whose plan says so', async () => {
  const shop = await Shop.open({ worker: WORKER });
  const { id, meta, spec } = shop.nodes.service('shop_worker') ?? assert.fail();
  const older = withServiceLabel(spec, RESTART_DEFAULT_LABEL, 'true');
  await shop.nodes.during(
    shop
      .connect()
      .control.UpdateService({ serviceId: id, serviceVersion: meta.version, spec: older }),
  );
  const planOf = async (worker: object): Promise<Plan> => {
    const plans: Plan[] = [];
    assert.equal(await shop.deploy({ worker }, { onPlan: (plan) => void plans.push(plan) }), 'ok');
    return plans[0] ?? assert.fail();
  };
  const unchanged = await planOf(WORKER);
  assert.deepEqual([unchanged.steps, unchanged.warnings], [[], undefined]);
  assert.equal(await returns(shop), true);
  const changed = await planOf({ ...WORKER, environment: { A: '1' } });
  assert.match(String(changed.warnings), /shop_worker is not restarted after a failure/);
  assert.equal(await returns(shop), false);
});

test('[MNG200] the undo brings back a worker whose new version has failed', async () => {
  const shop = await Shop.open({ worker: { image: 'worker:1' } });
  assert.match(await shop.deploy({ worker: { image: 'worker:crash' } }), /^rolled-back/);
  assert.deepEqual(shop.running, ['api:1', 'web:1', 'worker:1']);
});

const client = (tag: string): object => ({ ...api(tag), depends_on: ['seed'] });

for (const [row, options] of [{}, { atomic: true }, { isDetached: true }].entries()) {
  test(`[RLS170] no undo runs a finished service again, with ${JSON.stringify(options)}`, async () => {
    for (const [column, services] of [
      { seed: { image: 'seed:crash' }, api: client('1') },
      { seed: { image: 'seed:crash' }, api: client('crash') },
      { seed: { image: 'seed:2', depends_on: ['cache'] }, cache: api('9'), api: client('crash') },
      { api: api('crash') },
    ].entries()) {
      // CI has every second combination.
      if (!RUNS_LONG && (row + column) % 2 === 1) continue;
      const shop = await Shop.open();
      const starts = countStarts(shop);
      assert.equal(await shop.deploy({ seed: { image: 'seed:1' }, api: client('1') }), 'ok');
      for (const attempt of [1, 2]) {
        const result = await shop.deploy(
          { web: web('1'), ...services },
          { ...options, prune: true },
        );
        await shop.settle();
        const why = `${attempt} ${JSON.stringify(services)}: ${result}`;
        assert.deepEqual([starts('seed:1'), shop.running], [1, ['api:1', 'web:1']], why);
      }
    }
  });
}

for (const options of [{}, { atomic: true }]) {
  test(`[MNG9] the next deploy starts a service that a drain has ended, with ${JSON.stringify(options)}`, async () => {
    const once = { image: 'once:1', restart: 'no' };
    const shop = await Shop.open({ once }, 1n, 2);
    const [home] = shop.nodes.runsOn('shop_once');
    await shop.nodes.setNode(home?.id ?? assert.fail(), {
      availability: NodeSpecAvailability.DRAIN,
    });
    await shop.settle();
    assert.deepEqual(shop.running, ['api:1', 'web:1']);
    assert.equal(await shop.deploy({ once, api: api('2') }, options), 'ok');
    assert.deepEqual(shop.running, ['api:2', 'once:1', 'web:1']);
  });
}
