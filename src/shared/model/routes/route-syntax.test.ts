import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fc } from '../../../../test/support/fast-check.ts';
import { coversHost, routesOf } from './http-routes.ts';
import { parseRoute, routeText } from './route-syntax.ts';

function normalised(text: string): string {
  const route = parseRoute(text);
  return typeof route === 'string' ? `error: ${route}` : routeText(route);
}

test('a route has a host, a path, a port and options', () => {
  const options = 'strip-path,max-body=1.5g,timeout=1m30s,protocol=h2c,tls=wild,weight=0';
  assert.deepEqual(parseRoute(`Shop.Example.com./api/v1/:9000, ${options}`), {
    host: 'shop.example.com',
    path: '/api/v1',
    port: 9000,
    tls: 'wild',
    stripPath: true,
    maxBodyBytes: 1.5 * 2 ** 30,
    timeoutMs: 90_000,
    protocol: 'h2c',
    redirect: '',
    weight: 0,
  });
  for (const [text, expected] of [
    ['host=a.test,port=81,strip_path=false\n', 'a.test:81'],
    ['bücher.example', 'xn--bcher-kva.example'],
    ['*.a.test/', '*.a.test'],
    ['10.0.0.1,tls=off', '10.0.0.1,tls=off'],
    ['a.test,redirect=B.test/new/', 'a.test,redirect=https://b.test/new'],
  ] as const) {
    assert.equal(normalised(text), expected);
  }
});

test('an error names the wrong part', () => {
  for (const [text, expected] of [
    ['', /invalid host ""/],
    ['https://a.test', /leave out the scheme/],
    ['a.test:80/api', /port comes last/],
    ['a.test:0', /invalid port/],
    ['a.*.test', /invalid host/],
    ['a_b.test', /invalid host/],
    ['0x7f.1', /invalid host/],
    [`${'a'.repeat(64)}.test`, /invalid host/],
    ['a.test/a/../b', /invalid path/],
    ['a.test//', /invalid path/],
    ['a.test/a%2fb', /invalid path/],
    ['a.test,weight=1001', /from 0 to 1000/],
    ['a.test,tls=false', /auto, local, off/],
    ['a.test,timeout=25h', /at most 24h/],
    ['a.test:1,port=2', /given twice/],
    ['a.test,constructor=1', /unknown route option/],
    ['a.test,redirect=b.test/\r\nSet-Cookie: a', /invalid redirect/],
    [`a.test${'/a'.repeat(600)}`, /limited to 1024/],
  ] as const) {
    assert.match(normalised(text), expected);
  }
});

test('labels are read in the order of their numbers, and a malformed one is skipped', () => {
  const labels = {
    'com.skein.route.10': 'b.test',
    'com.skein.route.2': 'a.test:1',
    'com.skein.route.3': '?',
  };
  assert.deepEqual(routesOf(labels).map(routeText), ['a.test:1', 'b.test:80']);
});

test('a wildcard matches exactly one label', () => {
  const hosts = ['a.b.test', '*.b.test', 'b.test', 'x.a.b.test', 'ab.test'];
  assert.deepEqual(
    hosts.filter((host) => coversHost('*.b.test', host)),
    ['a.b.test', '*.b.test'],
  );
});

const word = (...words: string[]) => fc.constantFrom(...words);

test('[CRT15] any text is refused, or is a harmless route that survives a round trip', async () => {
  const noise = fc.oneof(
    word('.', '/', ':', ',', '=', '*', '..', '\n', ' ', '%', 'ß', '１', '。'),
    fc.string({ unit: 'binary', maxLength: 2 }),
  );
  const option = fc.oneof(
    word(
      ',strip-path',
      ',tls=off',
      ',protocol=h2c',
      ',redirect=http://B.test:81/x/',
      ',redirect=ü.test',
    ),
    fc
      .tuple(
        word(',weight=', ',max-body=', ',timeout='),
        fc.nat(2000),
        word('', '.5s', 'ms', 'm', 'k', '.1g'),
      )
      .map((parts) => parts.join('')),
  );
  const plausible = fc
    .tuple(
      word('', '*.'),
      word('a.test', 'Shop.Example.COM.', 'a-1.xn--p1ai', 'é.test', '1.2.3.4'),
      word('', '/', '/a/B.c'),
      word('', ':080'),
      fc.array(option, { maxLength: 3 }),
    )
    .map((parts) => parts.flat().join(''));
  const damaged = fc
    .tuple(plausible, fc.nat(60), noise)
    .map(([text, at, extra]) => text.slice(0, at) + extra + text.slice(at));
  let accepted = 0;
  const check = (text: string): void => {
    const route = parseRoute(text);
    if (typeof route === 'string') return assert.doesNotMatch(route, /[\n\r]/);
    accepted += 1;
    assert.match(route.host, /^(\*\.)?[a-z0-9.-]+$/);
    assert.match(routeText(route), /^[!-~]+$/);
    assert.doesNotMatch(`${route.path}/`, /.\/\/|\/\.\.?\//);
    return assert.deepEqual(parseRoute(routeText(route)), route);
  };
  await fc.assert(fc.property(fc.oneof(plausible, damaged, fc.string({ unit: 'binary' })), check), {
    numRuns: 1000,
  });
  assert.ok(accepted > 100);
});
