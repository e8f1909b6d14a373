import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fc } from '../../../../test/support/fast-check.ts';
import { parseHtpasswd } from './htpasswd.ts';
import { parseRoute, routeText } from './route-syntax.ts';

const HASH = `$2y$05$${'a'.repeat(53)}`;
const noise = fc.oneof(
  fc.constantFrom(',', '"', ':', ' ', '\r\n', '=', '$'),
  fc.string({ unit: 'binary', maxLength: 2 }),
);

test('[OPT3] a password file is read as people save it, or refused with the cause', async () => {
  const saved = `\uFEFF# staff\r\nana:${HASH} \r\n\r\nbob:${HASH}:Bob`;
  assert.deepEqual(parseHtpasswd(Buffer.from(saved)), [`ana:${HASH}`, `bob:${HASH}`]);
  assert.match(String(parseHtpasswd(Buffer.from(saved, 'utf16le'))), /not UTF-8/);
  for (const [text, cause] of [
    ['\n', /no user/],
    ['hunter2', /^line 1 is not USER:HASH/],
    ['\nana:$apr1$hunter2', /^line 2 has no bcrypt hash.*htpasswd -nB/],
    [`ana:${HASH.slice(0, -1)}`, /damaged/],
    [`ana:$${HASH}`, /doubled dollar/],
    [`ana:${HASH.replace('05', '15')}`, /cost 15/],
    [`ana:${HASH}\nana:${HASH}`, /line 2 repeats/],
    ['#'.repeat(70_000), /larger than 64 KiB/],
  ] as const) {
    const message = String(parseHtpasswd(Buffer.from(text)));
    assert.match(message, cause);
    assert.doesNotMatch(message, /hunter2/);
  }
  await fc.assert(
    fc.property(fc.nat(saved.length), noise, (at, extra) => {
      const users = parseHtpasswd(Buffer.from(saved.slice(0, at) + extra + saved.slice(at)));
      if (typeof users === 'string') return;
      for (const line of users) assert.match(line, /^[^:\p{C}]+:[$./\w]{60}$/u);
    }),
  );
});

test('[CRT15] options survive a round trip, and stay on one line', async () => {
  const text =
    'a.test,keep-path,auth-basic=users,"auth-forward=http://sso:1/a?b=c,d",auth-header=X-U,allow=10.0.0.0/8,allow=::1/128,' +
    'header=A:"x","header=B:""y"", z",header=C:,compress,sticky,http2=false';
  const whole = parseRoute(text);
  assert.equal(typeof whole === 'string' ? whole : routeText(whole), text);
  const check = (at: number, extra: string): void => {
    const route = parseRoute(text.slice(0, at) + extra + text.slice(at));
    if (typeof route === 'string') return assert.doesNotMatch(route, /[\r\n]/);
    assert.match(routeText(route), /^[ -~]+$/);
    return assert.deepEqual(parseRoute(routeText(route)), route);
  };
  await fc.assert(fc.property(fc.nat(text.length), noise, check), { numRuns: 1000 });
});
