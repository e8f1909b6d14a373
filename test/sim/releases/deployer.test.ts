/** A deployer takes back its own release, which has dropped settings that only an admin may add, and nothing else. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { newBearer, secretFor, tokenNamed } from '../../../src/main/runtime/tokens/stored.ts';
import { REPLACED } from '../../../src/main/workloads/releases/stored.ts';
import type { Cluster } from '../../../src/shared/client/cluster.ts';
import { routesIn } from '../../../src/shared/model/routes/route-matching.ts';
import { RELEASES } from '../../../src/shared/model/services/releases.ts';
import { Code } from '../../../src/shared/rpc/errors.ts';
import { containerOf, withContainer } from '../../../src/shared/spec/edit.ts';
import type { ServiceSpec } from '../../../src/shared/wire/gen/specs.ts';
import type { ApiToken } from '../../../src/shared/wire/gen/tokens.ts';
import { RUNS_LONG } from '../../support/long.ts';
import { api, type DeployOptions, Shop, web } from './shop.ts';

const CAPABLE = { cap_add: ['NET_ADMIN'] };
const BY_ADMIN = {
  web: { ...web('1'), ...CAPABLE },
  api: { ...api('1'), ...CAPABLE, cpu_shares: 2048 },
  tool: { image: 'tool:1', ...CAPABLE },
};
/** Prunes the tool, drops the route and the capabilities, and lowers the shares. */
const BROKEN = { web: { image: 'web:2' }, api: { ...api('crash'), cpu_shares: 512 } };
const DENIED = { code: Code.PERMISSION_DENIED };
const LOCK = { stack: 'shop', lockId: 'mine', action: 'deploy' };

async function createToken(shop: Shop, name: string): Promise<ApiToken> {
  const { secret, token } = secretFor(newBearer(), { name, role: 'deployer', stack: 'shop' });
  await shop.nodes.write((tx) => {
    const earlier = tokenNamed(tx, name);
    if (earlier !== undefined) tx.secrets.remove(earlier.id);
    tx.secrets.create(secret);
  });
  return token;
}

const stored = (shop: Shop, key: string) => shop.nodes.service(`shop_${key}`) ?? assert.fail(key);
const specsOf = (shop: Shop) => Object.keys(BY_ADMIN).map((key) => stored(shop, key).spec);
const records = ({ nodes }: Shop) => nodes.stage.store.view((view) => REPLACED.all(view));

const CLIENTS: Readonly<Record<string, (shop: Shop) => DeployOptions>> = {
  waits: () => ({}),
  'does not wait': () => ({ isDetached: true }),
  'is killed': (shop) => ({
    endsAfter: (method) => method === 'UpdateRelease' && shop.image('api') === 'api:crash',
  }),
  'meets a new leader': (shop) => {
    let calls = 0;
    const endsAfter = (method: string): boolean => {
      if (method === 'UpdateRelease' && (calls += 1) === 2) shop.nodes.stage.begin();
      return false;
    };
    return { endsAfter };
  },
};

for (const atomic of [false, true]) {
  for (const [client, optionsFor] of Object.entries(CLIENTS)) {
    if (!RUNS_LONG && atomic && client !== 'waits' && client !== 'is killed') continue;
    test(`[TOK32] [RLS125] a deployer's release is undone if its client ${client}${atomic ? ', with --atomic' : ''}`, async () => {
      const shop = await Shop.open(BY_ADMIN);
      const before = specsOf(shop);
      const token = await createToken(shop, 'ci');
      const result = await shop.deploy(BROKEN, { token, atomic, prune: true, ...optionsFor(shop) });
      await shop.settle();
      assert.deepEqual(shop.running, ['api:1', 'tool:1', 'web:1'], result);
      assert.deepEqual(specsOf(shop), before);
      assert.equal(shop.history[1], 'failed (rolled back)');
      assert.deepEqual(records(shop), []);
    });
  }
}

test("[TOK32] a release that has dropped an admin's CPU shares is undone without them", async () => {
  const shop = await Shop.open(BY_ADMIN);
  const token = await createToken(shop, 'ci');
  assert.match(await shop.deploy({ ...BY_ADMIN, api: api('crash') }, { token }), /^rolled-back/);
  assert.deepEqual(containerOf(stored(shop, 'api').spec).capabilityAdd, ['CAP_NET_ADMIN']);
});

test("[TOK32] [RLS150] a release that has dropped an admin's setting and limited a route is undone", async () => {
  const shop = await Shop.open(BY_ADMIN);
  const token = await createToken(shop, 'ci');
  const routes = [{ host: 'shop.test', port: 80, tls: 'off', allow: ['10.0.0.0/8'] }];
  const services = { ...BY_ADMIN, web: { ...web('crash'), 'x-skein': { routes } } };
  assert.match(await shop.deploy(services, { token }), /^rolled-back/);
  const { spec } = stored(shop, 'web');
  assert.deepEqual(containerOf(spec).capabilityAdd, ['CAP_NET_ADMIN']);
  assert.deepEqual(routesIn([spec])[0]?.allow, ['10.0.0.0/8']);
});

for (const atomic of [false, true]) {
  test(`[TOK32] [KEYF8] the key files stay withheld from a failed and a healthy service${atomic ? ', with --atomic' : ''}`, async () => {
    const volumes = [{ type: 'tmpfs', target: '/www', read_only: true }];
    const shop = await Shop.open({
      web: { ...web('1'), ...CAPABLE, volumes },
      api: { ...api('1'), ...CAPABLE, volumes },
    });
    const token = await createToken(shop, 'ci');
    const more = { volumes, deploy: { labels: { 'skein.withheld': '/www/key' } } };
    const services = { web: { ...web('2'), ...more }, api: { ...api('crash'), ...more } };
    const result = await shop.deploy(services, { token, atomic });
    await shop.settle();
    assert.deepEqual(shop.running, ['api:1', 'web:1'], result);
    for (const key of ['web', 'api'])
      assert.equal(stored(shop, key).spec.annotations.labels['skein.withheld'], '/www/key');
  });
}

const tool = (action: string) => ({
  tool: {
    ...api('crash'),
    deploy: {
      replicas: 2,
      update_config: { failure_action: action, parallelism: 1, delay: '5s' },
    },
  },
});

test('[TOK80] a deployer cannot make the leader restore a mount that an admin has removed', async () => {
  const volumes = ['/srv/keys:/keys:ro'];
  const shop = await Shop.open({ tool: { ...api('1'), volumes, deploy: { replicas: 2 } } });
  const token = await createToken(shop, 'ci');
  assert.match(await shop.deploy(tool('pause')), /^paused/);
  const result = await shop.deploy(tool('rollback'), { token });
  await shop.settle();
  assert.deepEqual(containerOf(stored(shop, 'tool').spec).mounts, [], result);
  assert.match(
    result,
    /cannot update service shop_tool: .*\/srv\/keys.*an admin must deploy this once/,
  );
  const fixed = { tool: { ...tool('rollback').tool, image: 'api:2' } };
  assert.equal(await shop.deploy(fixed, { token }), 'ok');
});

test('[TOK33] a release that stays says whether its rollback needs an admin', async () => {
  for (const kept of [{}, BY_ADMIN.api]) {
    const shop = await Shop.open(BY_ADMIN);
    const token = await createToken(shop, 'ci');
    const deploy = { update_config: { failure_action: 'pause' } };
    const services = { ...BY_ADMIN, api: { ...kept, ...api('crash'), deploy } };
    const result = await shop.deploy(services, { token });
    assert.deepEqual(shop.advised, [1]);
    const says = result.includes('only an admin can roll back to release 1');
    assert.equal(says, kept !== BY_ADMIN.api, result);
  }
});

/** A deployer that holds the lock, and has dropped the API's capability in the first of two updates. */
async function underLock() {
  const shop = await Shop.open(BY_ADMIN);
  const { nodes } = shop;
  const connect = async (name: string) => shop.connect(shop.callsOf(await createToken(shop, name)));
  const [ci, admin] = [await connect('ci'), shop.connect()];
  const { spec: old } = stored(shop, 'api');
  const update = (as: Cluster, spec: ServiceSpec) => {
    const { id, meta } = nodes.service(spec.annotations.name) ?? assert.fail();
    return nodes.during(
      as.control.UpdateService({ serviceId: id, serviceVersion: meta.version, spec }),
    );
  };
  const plain = (image: string) => withContainer(old, { image, capabilityAdd: [] });
  const remove = (as: Cluster, key: string) =>
    nodes.during(as.control.RemoveService({ serviceId: stored(shop, key).id }));
  await nodes.during(ci.releases.LockStack(LOCK));
  for (const image of ['api:2', 'api:3']) await update(ci, plain(image));
  return { shop, nodes, connect, ci, admin, old, update, plain, remove };
}

test("[TOK32] a deployer's right to restore a replaced spec outlasts updates, scaling and an election, and covers a rollback", async () => {
  const { shop, nodes, ci, admin, old, update, plain } = await underLock();
  const serviceId = stored(shop, 'api').id;
  await nodes.during(admin.operator.ScaleService({ serviceId, replicas: 2 }));
  nodes.stage.begin();
  await nodes.untilLed();
  await update(ci, old);
  await update(ci, plain('api:4'));
  await nodes.during(ci.operator.RollbackService({ serviceId }));
  assert.deepEqual(stored(shop, 'api').spec, old);
});

type Locked = Awaited<ReturnType<typeof underLock>>;

/** Each ends with the call that must be refused. */
const REFUSED: Readonly<Record<string, (locked: Locked) => Promise<unknown>>> = {
  'another token': async ({ connect, nodes, update, old }) => {
    const other = await connect('other');
    await nodes.during(other.releases.LockStack({ ...LOCK, renew: true }));
    return update(other, old);
  },
  'a later token of the same name': async ({ connect, update, old }) =>
    update(await connect('ci'), old),
  'after the lock': async ({ nodes, ci, update, old }) => {
    await nodes.during(ci.releases.UnlockStack(LOCK));
    return update(ci, old);
  },
  'a later lock with the same ID': async ({ nodes, ci, update, old }) => {
    await nodes.during(Promise.all([ci.releases.UnlockStack(LOCK), ci.releases.LockStack(LOCK)]));
    return update(ci, old);
  },
  'after an admin has broken the lock': async ({ nodes, ci, admin, update, old }) => {
    await nodes.during(admin.releases.LockStack({ ...LOCK, lockId: 'theirs', force: true }));
    return update(ci, old);
  },
  "after an admin's change, even if the deployer takes that back": async (locked) => {
    const { ci, admin, update, plain, old } = locked;
    await update(admin, plain('api:admin'));
    await update(ci, plain('api:3'));
    return update(ci, old);
  },
  "after an admin's change of another service": async ({ ci, admin, update, remove, old }) => {
    await remove(admin, 'tool');
    return update(ci, old);
  },
  'after a change that an older leader has not noted': async (locked) => {
    const { shop, nodes, ci, update, plain, old } = locked;
    await nodes.write((tx) =>
      tx.services.update({ ...stored(shop, 'api'), spec: plain('api:admin') }),
    );
    await update(ci, plain('api:3'));
    return update(ci, old);
  },
  'a service that an admin has removed': async ({ nodes, ci, admin, remove, old }) => {
    await remove(admin, 'api');
    return nodes.during(ci.control.CreateService({ spec: old }));
  },
  'the old settings with a new image': ({ ci, update, old }) =>
    update(ci, withContainer(old, { image: 'api:3' })),
  'the old spec with more CPU shares': ({ ci, update, old }) => {
    const labels = { ...containerOf(old).labels, 'com.skein.cpu-shares': '4096' };
    return update(ci, withContainer(old, { labels }));
  },
  'the old spec under another name': ({ nodes, ci, old }) => {
    const annotations = { ...old.annotations, name: 'shop_copy' };
    return nodes.during(ci.control.CreateService({ spec: { ...old, annotations } }));
  },
  'the old spec with a dependency on another stack': ({ ci, update, old }) => {
    const labels = { ...old.annotations.labels, 'com.skein.depends-on.blog_db': 'started' };
    return update(ci, { ...old, annotations: { ...old.annotations, labels } });
  },
  'a release that the client describes as its own': async (locked) => {
    const { nodes, ci, update, plain, old } = locked;
    await nodes.during(ci.releases.UnlockStack(LOCK));
    await nodes.during(ci.releases.LockStack(LOCK));
    const changed = ['shop_api'];
    const claim = { ...LOCK, changed, restores: 1, automatic: true };
    await nodes.during(ci.releases.BeginRelease({ ...claim, check: { atomic: true, changed } }));
    await update(ci, plain('api:4'));
    return update(ci, old);
  },
  'a host name that another stack has got since': async (locked) => {
    const { shop, nodes, ci, admin, remove, plain } = locked;
    const { spec } = stored(shop, 'web');
    await remove(ci, 'web');
    const labels = { 'com.skein.route.0': 'shop.test/blog,tls=off' };
    const theirs = { ...plain('blog:1'), annotations: { name: 'blog', labels } };
    await nodes.during(admin.control.CreateService({ spec: theirs }));
    return nodes.during(ci.control.CreateService({ spec }));
  },
  'a lock that is held for a day': async ({ shop, nodes, ci, update, old }) => {
    nodes.stage.setClock(RELEASES.replacedMs);
    await shop.world.pass(10_000);
    assert.ok((await nodes.during(ci.releases.LockStack({ ...LOCK, renew: true }))).locked);
    await shop.world.pass(1000);
    return update(ci, old);
  },
};

for (const [title, attempt] of Object.entries(REFUSED)) {
  test(`[TOK32] [RLS125] a deployer may not restore a replaced spec: ${title}`, async () => {
    const locked = await underLock();
    await assert.rejects(attempt(locked), DENIED);
    const spec = locked.nodes.service('shop_api')?.spec;
    assert.deepEqual(spec ? containerOf(spec).capabilityAdd : [], []);
  });
}
