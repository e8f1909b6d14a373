import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withCluster } from '../../../../main/cli/connection.ts';
import { openControlSocket } from '../../../../main/cli/testing/control-socket.ts';
import { routeText } from '../../../model/routes/route-syntax.ts';
import { readCompose, withFiles } from '../../../stack/testing/compose.ts';
import { UpdateConfigFailureAction } from '../../../wire/gen/types.ts';
import { listRoutes } from '../../routes/http-routes.ts';
import { apply } from '../apply/apply.ts';
import { planDeploy } from './plan.ts';

/** Services with their route, or with `80` for the published port. */
type Layout = Readonly<Record<string, string>>;

const keysOf = (route: string): object =>
  route === '80' ? { ports: ['80:80'] } : { 'x-skein': { routes: route === '' ? [] : [route] } };

function stackOf(layout: Layout) {
  const services = Object.entries(layout).map(([name, route]) => [
    name,
    { image: 'a', ...keysOf(route) },
  ]);
  return readCompose([JSON.stringify({ services: Object.fromEntries(services) })], withFiles({}));
}

const LAYOUTS: readonly Layout[] = [
  { a: 'x.test:1' },
  { b: 'x.test:1' },
  { a: 'x.test:1', b: 'y.test:1' },
  { a: 'y.test:1', b: 'x.test:1' },
  { a: 'x.test:1,weight=1', b: 'x.test:1,weight=9' },
  { a: '80', b: '' },
  { a: '', b: '80' },
];

/** Each layout follows each other one at least once. */
const TOUR = LAYOUTS.flatMap((from, at) => [
  from,
  ...LAYOUTS.slice(at + 1).flatMap((to) => [to, from]),
]);

test('[CRT13] a deploy leads from any layout of routes to any other', async () => {
  await using socket = await openControlSocket();
  await withCluster(socket.path, async (cluster) => {
    for (const layout of TOUR) {
      await apply(cluster, await planDeploy(cluster, stackOf(layout), { prune: true }));
      const routes = (await listRoutes(cluster)).map(({ service, route }) => [
        service.spec.annotations.name.at(-1),
        routeText(route),
      ]);
      const expected = Object.entries(layout).filter(([, route]) => route.includes('.test'));
      assert.deepEqual(Object.fromEntries(routes), Object.fromEntries(expected));
    }
  });
});

test('[CRT12] a plan refuses conflicting routes before any change', async () => {
  await using socket = await openControlSocket();
  await withCluster(socket.path, async (cluster) => {
    for (const [b, reason] of [
      ['x.test', /already has it/],
      ['80', /publishes port 80/],
    ] as const) {
      await assert.rejects(
        apply(cluster, await planDeploy(cluster, stackOf({ a: 'x.test', b }))),
        reason,
      );
    }
    assert.deepEqual((await cluster.control.ListServices({})).services, []);
  });
});

test("[SVC98] a service that has a route and Swarm's update defaults keeps them", async () => {
  await using socket = await openControlSocket();
  await withCluster(socket.path, async (cluster) => {
    const plan = (route: string) => planDeploy(cluster, stackOf({ a: route }));
    await apply(cluster, await plan('x.test:1'));
    assert.deepEqual((await plan('x.test:1')).steps, []);
    const { id, meta, spec } =
      (await cluster.control.ListServices({})).services[0] ?? assert.fail();
    const {
      'com.skein.update-defaults': label,
      'com.skein.defaults': _,
      ...labels
    } = spec.annotations.labels;
    assert.equal(label, 'routed');
    const older = { ...spec, annotations: { ...spec.annotations, labels } };
    await cluster.control.UpdateService({
      serviceId: id,
      serviceVersion: meta.version,
      spec: older,
    });
    await apply(cluster, await plan('x.test:1'));
    assert.match(String((await plan('y.test:1')).warnings), /stops its old task first/);
  });
});

test('[SVC98] an update config without a failure action keeps the rollback of a routed service', async () => {
  await using socket = await openControlSocket();
  await withCluster(socket.path, async (cluster) => {
    const actionAfter = async (name: string, config: object) => {
      const service = { image: 'a', ...keysOf(`${name}.test`), deploy: { update_config: config } };
      const stack = readCompose([JSON.stringify({ services: { [name]: service } })], withFiles({}));
      await apply(cluster, await planDeploy(cluster, stack, { prune: true }));
      assert.deepEqual((await planDeploy(cluster, stack)).steps, []);
      return (await cluster.control.ListServices({})).services[0]?.spec.update?.failureAction;
    };
    const { PAUSE, ROLLBACK } = UpdateConfigFailureAction;
    assert.equal(await actionAfter('a', { order: 'start-first' }), ROLLBACK);
    assert.equal(await actionAfter('b', { failure_action: 'pause' }), PAUSE);
    assert.equal(await actionAfter('b', { order: 'start-first' }), ROLLBACK);
  });
});
