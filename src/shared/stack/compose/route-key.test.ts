import assert from 'node:assert/strict';
import { test } from 'node:test';
import { routeLabels } from '../../model/routes/http-routes.ts';
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { one, readCompose, withFiles } from '../testing/compose.ts';

const specOf = (routes: string, more = ''): ServiceSpec =>
  one(
    readCompose(
      [`services:\n  a: { image: a, ${more} x-skein: { routes: [${routes}] } }`],
      withFiles({}),
    ),
  );

const routesOf = (routes: string, more?: string): string[] =>
  routeLabels(specOf(routes, more).annotations.labels).map(([, text]) => text);

test('[CRT15] x-skein.routes sets service labels, and leaves the task as it is', () => {
  const long =
    '{ host: a.test, path: /api, port: 9000, strip_path: true, max_body: 50m, timeout: 5m, protocol: h2c }';
  assert.deepEqual(routesOf(`a.test, ${long}, { host: b.test, redirect: a.test, tls: off }`), [
    'a.test',
    'a.test/api:9000,strip-path,max-body=50m,timeout=5m,protocol=h2c',
    'b.test,tls=off,redirect=a.test',
  ]);
  assert.deepEqual(specOf('a.test').task, specOf('').task);
});

test('a route without a port takes the only one of expose and ports', () => {
  assert.deepEqual(routesOf('a.test', 'expose: [3000, 53/udp],'), ['a.test:3000']);
  assert.deepEqual(routesOf('a.test', 'expose: ["81"], ports: ["8080:81"],'), ['a.test:81']);
  assert.throws(() => routesOf('a.test', 'expose: [1], ports: ["8080:81"],'), /needs a port/);
});

test('a wrong route is reported with its line', () => {
  for (const [routes, message, more] of [
    ['{ path: /a }', /:2:.*"host" is missing/],
    ['{ host: a.test, strip: true }', /:2:.*unknown key "strip"/],
    ['{ host: a.test, websocket: true }', /:2:.*"websocket"; valid keys: host, path, .*, dns/],
    ['{ host: "a.test,tls=off" }', /:2:.*invalid host/],
    ['a.test, A.test/', /:2:.*given twice/],
    ['{ host: a.example, tls: local }', /:2:.*local CA certifies only/],
    ['{ host: a.test, redirect: a.test }', /:2:.*redirects to itself/],
    ['a.test', /:2:.*cannot publish port 80/, 'ports: ["80:80"],'],
  ] as const) {
    assert.throws(() => routesOf(routes, more), message);
  }
});
