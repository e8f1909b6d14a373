/** Valid files that would put data or access at risk. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withCluster } from '../../../../main/cli/connection.ts';
import { openControlSocket } from '../../../../main/cli/testing/control-socket.ts';
import type { Store } from '../../../../main/cluster/store/transaction.ts';
import { Code, RpcError } from '../../../rpc/errors.ts';
import { readStack } from '../../../stack/in-memory.ts';
import { ListEntryNodesResponse } from '../../../wire/gen/edge.ts';
import { Node, Task } from '../../../wire/gen/objects.ts';
import { NodeStatusState, TaskState } from '../../../wire/gen/types.ts';
import type { Cluster } from '../../cluster.ts';
import { planDeploy } from '../plan/plan.ts';
import { routeWarnings } from './route-warnings.ts';
import type { DesiredStack } from '../steps.ts';
import { deployStack } from '../testing/deploy.ts';

const stack = (file: object, name = 'shop'): DesiredStack =>
  readStack({ name, files: { 'compose.yaml': JSON.stringify(file) } });
const writer = (name: string, mount: string, more = {}, volume = {}): DesiredStack =>
  stack({
    services: { [name]: { image: 'pg:1', volumes: [mount], ...more } },
    volumes: { d: volume },
  });
const warned = async (cluster: Cluster, desired: DesiredStack): Promise<string> => {
  const { refusals, warnings = [] } = await planDeploy(cluster, desired);
  assert.deepEqual(refusals, []);
  return warnings.join('\n');
};

async function inCluster(run: (cluster: Cluster, store: Store) => Promise<void>): Promise<void> {
  await using socket = await openControlSocket();
  await withCluster(socket.path, (cluster) => run(cluster, socket.store));
}

test('[OWN4] a renamed service with data needs --prune', () =>
  inCluster(async (cluster) => {
    for (const mount of ['d:/d', '/srv/d:/d']) {
      await deployStack(cluster, writer('db', mount));
      const renamed = writer('pg', mount, { image: 'pg:2' });
      await assert.rejects(
        deployStack(cluster, renamed, false),
        /together with service shop_db.*--prune/,
      );
      for (const other of [
        { command: 'dump' },
        { environment: { QUEUE: 'mail' } },
        { deploy: { replicas: 2 } },
        { deploy: { placement: { constraints: ['node.hostname == b'] } } },
      ])
        assert.match(await warned(cluster, writer('pg', mount, other)), /together with/);
      assert.equal(await warned(cluster, writer('pg', `${mount}:ro`)), '');
      await deployStack(cluster, renamed);
    }
  }));

test('[OWN5] a renamed service with a bind mount is created when the old tasks have stopped', () =>
  inCluster(async (cluster, store) => {
    const { services } = await deployStack(cluster, writer('db', '/srv/d:/d'));
    const task = { serviceId: services[0]?.id ?? '', status: { state: TaskState.RUNNING } };
    await store.update((tx) => {
      for (const id of ['READY', 'DOWN'] as const) {
        tx.nodes.create(Node.create({ id, status: { state: NodeStatusState[id] } }));
        tx.tasks.create(Task.create({ ...task, id, nodeId: id }));
      }
    });
    const counts: number[] = [];
    const control: Cluster['control'] = {
      ...cluster.control,
      ListTasks: async (request) => {
        const now = (await cluster.control.ListServices({})).services;
        // The order of stops is read while the old service still exists.
        if (now.length !== 1 || now[0]?.id !== task.serviceId) counts.push(now.length);
        if (counts.length === 2) await store.update((tx) => tx.tasks.remove('READY'));
        return cluster.control.ListTasks(request);
      },
    };
    await deployStack({ ...cluster, control }, writer('pg', '/srv/d:/d'));
    assert.deepEqual(counts, [0, 0]);
  }));

test("both stacks' deploys warn if a short name resolves to the other's service", () =>
  inCluster(async (cluster) => {
    await cluster.control.CreateNetwork({ spec: { annotations: { name: 'proxy' } } });
    const shared = { image: 'a', networks: ['default', 'proxy'] };
    const of = (name: string, db: object = { image: 'a' }) =>
      stack({ services: { app: shared, db }, networks: { proxy: { external: true } } }, name);
    const clash = /^in service staging_app, the name db resolves to prod_db .*staging_db.*$/;
    await deployStack(cluster, of('staging'));
    assert.equal(await warned(cluster, of('prod')), '');
    assert.match(await warned(cluster, of('prod', shared)), clash);
    await deployStack(cluster, of('prod', shared));
    assert.match(await warned(cluster, of('staging')), clash);
    assert.equal(await warned(cluster, of('beta')), '', 'its own network answers first');
  }));

test("with Swarm's defaults, a deploy warns that an internal network does not close published ports", () =>
  inCluster(async (cluster) => {
    const db = {
      image: 'a',
      ports: ['5432:5432'],
      deploy: { labels: ['com.skein.defaults=swarm'] },
    };
    const on = (...networks: string[]) =>
      stack({
        services: { db: { ...db, networks } },
        networks: { back: { internal: true } },
      });
    assert.match(await warned(cluster, on('back')), /still publishes its ports/);
    assert.equal(await warned(cluster, on('back', 'default')), '');
  }));

test("a first deploy warns of volumes that differ from Docker Compose's", () =>
  inCluster(async (cluster) => {
    const relative = { driver_opts: { type: 'none', o: 'bind', device: './d' } };
    assert.match(await warned(cluster, writer('db', 'd:/d', {}, relative)), /relative device/);
    const file = { services: { db: { image: 'a', volumes: ['d:/d'] } }, volumes: { d: {} } };
    assert.match(await warned(cluster, stack(file, 'Cal')), /^volume Cal_d .*Compose's cal_d;/);
    await deployStack(cluster, stack(file, 'Cal'));
    assert.equal(await warned(cluster, stack(file, 'Cal')), '');
    await assert.rejects(
      deployStack(cluster, stack(file, 'cal')),
      /belongs to stack Cal, whose name differs only in case/,
    );
  }));

test('a path that gets another volume says where its data stays', () =>
  inCluster(async (cluster) => {
    await deployStack(cluster, writer('db', '/srv/d:/d'));
    assert.match(await warned(cluster, writer('db', 'd:/d')), /stays in .srv.d of its node/);
    await deployStack(cluster, writer('db', 'd:/d'));
    assert.equal(await warned(cluster, writer('db', 'd:/d', { image: 'pg:2' })), '');
    const renamed = await planDeploy(cluster, writer('pg', 'd:/d', {}, { name: 'new' }), {
      prune: true,
    });
    assert.match(String(renamed.warnings), /shop_pg gets volume new .* stays in volume shop_d/);
    assert.match(
      await warned(cluster, writer('db', 'd:/d', {}, { name: 'other' })),
      /gets volume other at .d. Its data stays in volume shop_d/,
    );
  }));

const routed = (services: Record<string, unknown[]>): DesiredStack =>
  stack({
    services: Object.fromEntries(
      Object.entries(services).map(([name, routes]) => [
        name,
        { image: 'a', 'x-skein': { routes } },
      ]),
    ),
  });

test('[OPT16] a protected path below a public one moves only during maintenance', () =>
  inCluster(async (cluster) => {
    const [site, admin] = ['a.test:80', 'a.test/admin:80,allow=::1'];
    const nodes = [{ listeners: [{}], guards: { maintenance: ['a.test'] } }];
    const deployer: Cluster = {
      ...cluster,
      control: {
        ...cluster.control,
        ListClusters: () => Promise.reject(new RpcError(Code.PERMISSION_DENIED, 'denied')),
      },
      edge: {
        ...cluster.edge,
        ListEntryNodes: async () => ListEntryNodesResponse.create({ nodes }),
      },
    };
    await deployStack(cluster, routed({ old: [admin] }));
    await deployStack(cluster, routed({ admin: [admin] }));
    await deployStack(cluster, routed({ web: [site], admin: [admin] }));
    for (const desired of [
      routed({ web: [site], renamed: [admin] }),
      routed({ web: [site, admin], admin: [] }),
    ]) {
      await assert.rejects(deployStack(cluster, desired), /route maintenance a.test on/);
      const { refusals } = await planDeploy(deployer, desired, { prune: true });
      assert.deepEqual(refusals, []);
    }
    await deployStack(cluster, routed({ renamed: [site], admin: [admin] }));
  }));

test('routes that loop, or that lose their tokens, are named', () =>
  inCluster(async (cluster) => {
    const auth = { forward: 'http://web:9', headers: ['Authorization'] };
    const { services } = routed({
      web: [
        { host: 'a.test', redirect: 'b.test' },
        { host: 'b.test', redirect: 'a.test' },
        { host: 'c.test', redirect: 'a.test' },
        { host: '*.loop.test', redirect: 'www.loop.test' },
        { host: '*.fine.test', redirect: 'www.fine.test' },
        'www.fine.test:81',
        { host: 'x.test', redirect: 'https://y.test' },
        { host: 'y.test', redirect: 'https://x.test/new' },
        { host: 'z.test', redirect: 'https://z.test/app' },
        'z.test/app:81',
        { host: 'ui.test', port: 80, auth },
        'api.test:80',
        'other.test:81',
      ],
    });
    assert.deepEqual(await routeWarnings(cluster, services), [
      {
        note: "route api.test removes its clients' Authorization header, because another route to port 80 has it in auth.headers",
      },
      'routes a.test and b.test redirect to each other',
      'route *.loop.test redirects to itself, because it also matches its target; give the target a route of its own',
      'routes x.test and y.test redirect to each other',
    ]);
  }));

test("[OWN4] a second stack does not start the same database on the first one's external or NFS volume unasked", async () => {
  const nfs = { driver_opts: { type: 'nfs', o: 'addr=192.0.2.1', device: ':/db' } };
  for (const volume of [{ external: true }, nfs])
    await inCluster(async (cluster) => {
      const db = { image: 'pg:1', volumes: ['d:/d'] };
      const dangers = async (services: object) =>
        (
          await planDeploy(cluster, stack({ services, volumes: { d: volume } }, 'staging'))
        ).dangers?.map(({ text }) => text) ?? [];
      const scaled = { image: 'worker', volumes: ['d:/d'], deploy: { replicas: 2 } };
      const web = {
        image: 'web',
        volumes: ['d:/d'],
        'x-skein': { routes: ['a.example.com:80'] },
      };
      const backup = { image: 'backup', volumes: ['d:/d'], depends_on: ['db'] };
      await deployStack(
        cluster,
        stack({ services: { db, scaled, web, backup }, volumes: { d: volume } }),
      );
      assert.match(
        String(await dangers({ db: { ...db, image: 'pg:2', environment: { A: 'b' } } })),
        /^service staging_db would write to .* together with service shop_db, which runs the same program/,
      );
      for (const services of [
        { db: { ...db, command: 'dump' } },
        { db: { ...db, volumes: ['d:/d:ro'] } },
        { db: { ...db, volumes: ['d:/other'] } },
        { other: db },
        { scaled },
        { backup, db: { image: 'pg:1' } },
        { web: { ...web, 'x-skein': { routes: ['b.example.com:80'] } } },
      ])
        assert.deepEqual(await dangers(services), [], JSON.stringify(services));
    });
});
