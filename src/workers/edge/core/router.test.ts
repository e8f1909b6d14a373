import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fc } from '../../../../test/support/fast-check.ts';
import { type EdgeRoute, EdgeTable } from '../../../shared/wire/gen/edge.ts';
import type { Init } from '../../../shared/wire/runtime.ts';
import { requestHeaders, responseHeaders } from './headers.ts';
import { normalPath } from './path.ts';
import { Router } from './router.ts';

const routerOf = (routes: readonly Init<EdgeRoute>[], down: readonly string[] = []): Router =>
  new Router(
    EdgeTable.create({
      routes: routes.map((route) => ({ path: '/', weight: 1, ...route })),
      acmeThumbprint: 'THUMB',
      trustedProxies: ['10.0.0.0/8', '2001:db8::1'],
    }),
    {
      canServe: ({ serviceId }) => !down.includes(serviceId),
      shareCertificate: () => false,
      httpsPort: () => 8443,
    },
  );

function ask(router: Router, authority: string, target: string, isSecure = true): string {
  const decision = router.decide({ authority, target, serverName: undefined, isSecure });
  if ('route' in decision) return `${decision.route.serviceId} ${decision.path}`;
  const { status, location, text } = decision;
  return status < 400 ? `${status} ${location ?? text}` : String(status);
}

test('[EDG1] the exact host wins over a wildcard, and the longest path over a shorter one', () => {
  const router = routerOf([
    { host: 'a.test', serviceId: 'root' },
    { host: 'a.test', path: '/api', serviceId: 'api', stripPath: true },
    { host: 'a.test', path: '/api/v2', serviceId: 'v2' },
    { host: '*.test', serviceId: 'any' },
  ]);
  const cases = [
    ['A.Test.:443', '/', 'root /'],
    ['a.test', '/apiary', 'root /apiary'],
    ['a.test', '/api?x=/../y', 'api /?x=/../y'],
    ['a.test', '/api/v1/', 'api /v1/'],
    ['a.test', '/api/v2/x', 'v2 /api/v2/x'],
    ['b.test', '/api', 'any /api'],
    ['x.b.test', '/', '404'],
    ['test', '/', '404'],
    ['*.test', '/', '400'],
    ['a.test, b.test', '/', '400'],
    ['', '/', '400'],
    ['a.test', '*', '400'],
    ['a.test', '/a#b', '400'],
  ] as const;
  for (const [host, target, expected] of cases) assert.equal(ask(router, host, target), expected);
});

test('[EDG2] the task receives the path that was matched', () => {
  const router = routerOf([
    { host: 'a.test', serviceId: 'root' },
    { host: 'a.test', path: '/admin', serviceId: 'admin' },
  ]);
  for (const path of [
    '/x/../admin/',
    '//admin//',
    '/%61dmin/.',
    '/x/%2e%2E/admin/',
    '/../admin/',
  ]) {
    assert.equal(ask(router, 'a.test', path), 'admin /admin/', path);
  }
  assert.equal(ask(router, 'a.test', '/admin/../a%2Fb%20c/.x'), 'root /a%2Fb%20c/.x');
  assert.equal(ask(router, 'a.test', '/%%32e%%32e/admin'), '400');
});

test('[EDG2] a normal path stays as it is, and has no dot segment', async () => {
  const pieces = fc.array(fc.constantFrom('/', '.', '..', '%2e', '%25', '%', '2e', 'a', '%2f'));
  await fc.assert(
    fc.property(pieces, (parts) => {
      const path = normalPath(`/${parts.join('')}`);
      if (path === undefined) return;
      assert.equal(normalPath(path), path);
      assert.doesNotMatch(path, /\/\/|\/\.\.?(\/|$)|%2e/i);
    }),
  );
});

const counts = (router: Router): object =>
  Object.fromEntries(
    Map.groupBy(Array.from({ length: 100 }), () => ask(router, 'a.test', '/'))
      .entries()
      .map(([key, { length }]) => [key, length]),
  );

test('[EDG3] weights share the requests among the services that can serve', () => {
  const routes = [90, 10, 0].map((weight) => ({ host: 'a.test', serviceId: `w${weight}`, weight }));
  assert.deepEqual(counts(routerOf(routes)), { 'w90 /': 90, 'w10 /': 10 });
  assert.deepEqual(counts(routerOf(routes, ['w10'])), { 'w90 /': 100 });
});

test('[EDG5] HTTP is redirected, except for challenges and routes without TLS', () => {
  const router = routerOf([
    { host: 'a.test', path: '/app', serviceId: 'a' },
    { host: 'www.a.test', redirect: 'a.test' },
    { host: 'old.test', path: '/docs', stripPath: true, redirect: 'https://a.test/manual' },
    { host: 'plain.test', serviceId: 'p', plainHttp: true },
  ]);
  const challenge = '/.well-known/acme-challenge';
  const cases = [
    ['a.test', '/app?q=1', '308 https://a.test/app?q=1'],
    ['a.test:8080', '/app', '308 https://a.test:8443/app'],
    ['www.a.test', '/x?y', '308 https://a.test/x?y'],
    ['old.test', '/docs/x', '308 https://a.test/manual/x'],
    ['plain.test', '/', 'p /'],
    ['a.test', `${challenge}/to-k_en`, '200 to-k_en.THUMB'],
    ['a.test', `${challenge}/<script>`, '404'],
    ['other.test', `${challenge}/token`, '404'],
    ['plain.test', `${challenge}/token`, `p ${challenge}/token`],
  ] as const;
  for (const [host, target, expected] of cases) {
    assert.equal(ask(router, host, target, false), expected);
  }
  assert.equal(ask(router, 'www.a.test:8443', '/x'), '308 https://a.test:8443/x');
});

test('[EDG6] forwarding headers are kept only from a trusted proxy', () => {
  const router = routerOf([]);
  const addresses = ['10.1.2.3', '2001:db8::1', '11.0.0.1', '2001:db8::2', ''];
  assert.deepEqual(
    addresses.map((address) => router.isTrusted(address)),
    [true, true, false, false, false],
  );
  const raw = [
    ['Host', 'a.test'],
    ['Connection', 'X-Hop'],
    ['X-Hop', '1'],
    ['cookie', 'a=1'],
    ['cookie', 'b=2'],
    ['X-Forwarded-For', '192.0.2.1'],
    ['X_Forwarded_For', '192.0.2.2'],
    ['X.Forwarded.For', '192.0.2.3'],
    ['X-Real.IP', '192.0.2.4'],
    ['X-Forwarded-Proto', 'https'],
    ['Forwarded', 'for=192.0.2.1'],
  ].flat();
  const sent = (isTrusted: boolean): string =>
    requestHeaders(
      raw,
      { authority: 'a.test', connection: 'X-Hop' },
      { address: '10.1.2.3', isTls: false, isTrusted },
    ).join(' ');
  assert.equal(
    sent(false),
    'host a.test Cookie a=1; b=2 X-Forwarded-For 10.1.2.3 X-Forwarded-Proto http X-Forwarded-Host a.test',
  );
  assert.equal(
    sent(true),
    'host a.test Forwarded for=192.0.2.1 Cookie a=1; b=2 X-Forwarded-For 192.0.2.1, 10.1.2.3 X-Forwarded-Proto https X-Forwarded-Host a.test',
  );
  assert.deepEqual(
    responseHeaders({
      connection: 'x-hop',
      'x-hop': '1',
      'keep-alive': '5',
      'set-cookie': ['a', 'b'],
    }),
    { 'set-cookie': ['a', 'b'] },
  );
});
