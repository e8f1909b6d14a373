import assert from 'node:assert/strict';
import { test } from 'node:test';
import { readStack } from '../../stack/in-memory.ts';
import { routesIn } from '../routes/route-matching.ts';
import { routeText } from '../routes/route-syntax.ts';
import { publishedBy, restrictionsOf } from './restrictions.ts';

const secrets = { old: { external: true }, new: { external: true } };
const specsOf = (services: object) =>
  readStack({ name: 'shop', files: { 'compose.yaml': JSON.stringify({ services, secrets }) } })
    .services;

const routed = (...routes: string[]): object => ({
  image: 'web',
  deploy: {
    labels: Object.fromEntries(routes.map((text, index) => [`com.skein.route.${index}`, text])),
  },
});
const publishing = (...ports: unknown[]): object => ({ image: 'web', ports });

/** The ports and routes after the automatic rollback of `failed`. */
function entrancesAfter(earlier: object, failed: object): string[] {
  const restored = specsOf(earlier);
  const specs = restored.map(restrictionsOf(specsOf(failed), restored));
  const ports = [...publishedBy(specs)].map(([name, addresses]) => `${addresses.join()}:${name}`);
  return [...ports, ...routesIn(specs).map(routeText)];
}

test('[RLS150] a port stays closed or limited, and one that was opened closes', () => {
  const web = publishing('80:80', '81:81');
  const after = (...ports: string[]) => entrancesAfter({ web }, { web: publishing(...ports) });
  assert.deepEqual(after('80:80'), [':80/tcp']);
  assert.deepEqual(after('80:80', '10.0.0.1:81:81'), [':80/tcp', '10.0.0.1:81/tcp']);
  assert.deepEqual(after(), []);
  assert.deepEqual(entrancesAfter({ web }, { renamed: publishing() }), []);
  assert.deepEqual(entrancesAfter({ web: publishing('127.0.0.1:80:80') }, { web }), [
    '127.0.0.1:80/tcp',
  ]);
});

const routesAfter = (old: string, ...routes: string[]) =>
  entrancesAfter({ web: routed(old) }, { web: routed(...routes) });

test('[RLS150] a route keeps its new protection, and gets its other options back', () => {
  assert.deepEqual(routesAfter('a.test:80', 'a.test:81,auth-basic=new'), [
    'a.test:80,auth-basic=new',
  ]);
  assert.deepEqual(routesAfter('a.test:80,auth-basic=old', 'a.test:80,auth-basic=new'), [
    'a.test:80,auth-basic=new',
  ]);
  assert.deepEqual(routesAfter('a.test:80,auth-basic=old', 'a.test:80,allow=10.0.0.0/8'), [
    'a.test:80,auth-basic=old,allow=10.0.0.0/8',
  ]);
  assert.deepEqual(
    routesAfter('a.test:80', 'a.test:81', 'a.test/admin:81,auth-basic=new', 'a.test/api:82'),
    ['a.test:80', 'a.test/admin:80,auth-basic=new'],
  );
});

test('[RLS151] a port returns if the rollback removes what may have replaced it', () => {
  const onHost = { published: 80, target: 80, mode: 'host' };
  for (const failed of [
    { web: routed('a.test:80') },
    { web: publishing('8080:80') },
    { web: publishing(), proxy: { image: 'nginx', ports: ['80:80'] } },
    { web: publishing({ ...onHost, host_ip: '10.0.0.1' }) },
  ])
    assert.deepEqual(entrancesAfter({ web: publishing(onHost) }, failed), [':80/tcp']);
});

test("[RLS151] another service's new route or port opens no port", () => {
  const earlier = { a: publishing(), b: publishing('7002:80') };
  const limited = publishing('127.0.0.1:7002:80');
  for (const a of [routed('a.test:80'), publishing('7001:80')]) {
    for (const others of [{ a }, { a: publishing(), added: a }]) {
      assert.deepEqual(entrancesAfter(earlier, { ...others, b: publishing() }), []);
      assert.deepEqual(entrancesAfter(earlier, { ...others, b: limited }), ['127.0.0.1:7002/tcp']);
    }
  }
  assert.deepEqual(entrancesAfter(earlier, { b: publishing(), added: { image: 'other' } }), []);
});

test('[RLS151] a port loses its limit only with the new route that leads to it', () => {
  const ports = ['127.0.0.1:81:81', '127.0.0.1:82:82'];
  const after = (route: string) =>
    entrancesAfter({ web: publishing('81:81', '82:82') }, { web: { ...routed(route), ports } });
  assert.deepEqual(after('a.test:81'), [':81/tcp', '127.0.0.1:82/tcp']);
  assert.deepEqual(after('a.test:83'), ['127.0.0.1:81/tcp', '127.0.0.1:82/tcp']);
});

test('[RLS151] a route keeps a new sign-on only if its service stays, and it had no auth', () => {
  const forward = 'a.test:80,auth-forward=http://shop_sso/';
  const [sso, failed] = [{ image: 'sso' }, { web: routed(forward), sso: { image: 'sso' } }];
  assert.deepEqual(entrancesAfter({ web: routed('a.test:80'), sso }, failed), [forward]);
  assert.deepEqual(entrancesAfter({ web: routed('a.test:80') }, failed), ['a.test:80']);
  const basic = 'a.test:80,auth-basic=old';
  assert.deepEqual(entrancesAfter({ web: routed(basic), sso }, failed), [basic]);
});
