import assert from 'node:assert/strict';
import { posix } from 'node:path';
import { unescape } from 'node:querystring';
import { test } from 'node:test';
import { fc } from '../../../../test/support/fast-check.ts';
import { type EdgeRoute, EdgeTable } from '../../../shared/wire/gen/edge.ts';
import type { Init } from '../../../shared/wire/runtime.ts';
import { Router } from './router.ts';

const access = { allow: ['10.0.0.0/8'] };

const routerOf = (routes: readonly Init<EdgeRoute>[]): Router =>
  new Router(
    EdgeTable.create({ routes: routes.map((route) => ({ host: 'a.test', path: '/', ...route })) }),
    {
      canServe: () => true,
      shareCertificate: () => true,
      httpsPort: () => 443,
    },
  );

/** Returns the path that a task receives, or the status of the refusal. */
function asking(...routes: Init<EdgeRoute>[]) {
  const router = routerOf(routes);
  return (target: string, serverName?: string): string | number => {
    const decision = router.decide({
      authority: 'a.test',
      target,
      serverName,
      isSecure: true,
      isHttp2: true,
    });
    if ('status' in decision) return decision.status;
    return decision.gate !== undefined && 'status' in decision.gate
      ? decision.gate.status
      : decision.path;
  };
}

test('[OPT7] a path cannot lead out of its route', () => {
  const ask = asking({ path: '/public' });
  for (const up of ['..%2f', '%2e%2e%2F', '..%5c', '..\\', '..;x/', '%252e%252e/', '..%20/']) {
    assert.equal(ask(`/public/${up}admin`), 400, up);
  }
  for (const path of ['/public/group%2Fproject', '/public/a..b;c', '/public/x?to=..%2f']) {
    assert.equal(ask(path), path);
  }
  assert.equal(asking({})('/a/..%2fb'), '/a/..%2fb');
});

test('[OPT7] a wider route refuses other spellings of a protected path', () => {
  for (const host of ['a.test', '*.test']) {
    const ask = asking({ host }, { path: '/admin', access }, { path: '/admin/open' });
    for (const path of [
      '/ADMIN',
      '/admin%2fx',
      '/admin;x',
      '/;x/admin',
      '/admin.',
      '/admin%00',
      '/adm%C4%B1n',
      '/%2561dmin',
      '/Admin/open',
      '/admin/open/..%2f',
    ]) {
      assert.equal(ask(path), 400, path);
    }
    assert.deepEqual(
      ['//admin', '/admin/OPEN', '/admin/open', '/administer'].map((path) => ask(path)),
      [403, 403, '/admin/open', '/administer'],
    );
  }
});

const SERVERS: readonly ((path: string) => string)[] = [
  (path) => path,
  (path) => posix.normalize(unescape(path)),
  (path) => posix.normalize(unescape(path.replace(/;[^/]*/g, ''))),
  (path) => posix.normalize(unescape(unescape(path)).replaceAll('\\', '/')),
  (path) => URL.parse(path, 'http://a.test')?.pathname ?? '',
];

test('[OPT7] no kind of server reads an accepted path as the protected one', async () => {
  const name = fc.constantFrom(
    'admin',
    'ADMIN',
    '%61dmin',
    'open',
    'x',
    '',
    '.',
    '..',
    '%2e%2e',
    '%252e',
  );
  const joint = fc.constantFrom('/', '/', '%2f', '%252F', '\\', '%5c', ';', ';x/', '%3f', '');
  const paths = fc.array(fc.tuple(name, joint), { maxLength: 4 });
  for (const keepPath of [false, true]) {
    const ask = asking({ keepPath }, { path: '/open', keepPath }, { path: '/admin', access });
    const check = (parts: string[][]): void => {
      const sent = ask(`/${parts.flat().join('')}`);
      if (typeof sent === 'number') return;
      for (const read of SERVERS) assert.doesNotMatch(read(sent), /^\/admin(\/|$)/i);
    };
    await fc.assert(fc.property(paths, check), { numRuns: 5000 });
  }
});

test('[EDG1] a wildcard serves the paths that an exact host lacks', () => {
  const ask = asking({ host: '*.test' }, { path: '/api', stripPath: true });
  assert.deepEqual([ask('/api/x'), ask('/other')], ['/x', '/other']);
});

test('[EDG2] keep_path passes the path on as it was written', () => {
  const ask = asking({ path: '/img', keepPath: true, stripPath: true });
  assert.deepEqual(
    ['/img/https://x/%7Ea', '//img//a', '/img/../img/a'].map((path) => ask(path)),
    ['/https://x/%7Ea', '/a', 400],
  );
});

test("[OPT11] a host without HTTP/2 is not served on another host's HTTP/2 connection", () => {
  const routes = [{}, { path: '/git', http1Only: true }, { host: 'b.test' }];
  assert.deepEqual(
    ['A.test', 'b.test'].map((name) => routerOf(routes).offersHttp2(name)),
    [false, true],
  );
  assert.deepEqual([asking(...routes)('/', 'b.test'), asking({})('/', 'b.test')], [421, '/']);
});
