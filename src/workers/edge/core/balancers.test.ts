import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fc } from '../../../../test/support/fast-check.ts';
import { clientAddress, isForwardedSecure } from './forwarded.ts';
import { readProxyHeader } from './proxy-protocol.ts';

const v2 = (hex: string): Buffer =>
  Buffer.from(`0d0a0d0a000d0a515549540a${hex.replaceAll(' ', '')}`, 'hex');
const isTrusted = (address: string): boolean => address.startsWith('10.');

const HEADERS = [
  [Buffer.from('PROXY TCP4 192.0.2.1 10.0.0.1 5 443\r\n'), '192.0.2.1'],
  [Buffer.from('PROXY TCP6 2001:DB8::1 ::1 5 443\r\n'), '2001:db8::1'],
  [Buffer.from('PROXY TCP6 ::ffff:192.0.2.1 ::1 5 443\r\n'), '192.0.2.1'],
  [Buffer.from('PROXY UNKNOWN\r\n'), undefined],
  [v2('21 11 0010 c0000201 0a000001 0005 01bb 04000100'), '192.0.2.1'],
  [v2(`21 21 0024 20010db8${'0'.repeat(23)}1 ${'0'.repeat(32)} 0005 01bb`), '2001:db8::1'],
  [v2('20 00 0000'), undefined],
] as const;

test('[EDG23] a header is read when it is complete, and not beyond its end', () => {
  for (const [header, address] of HEADERS) {
    const read = readProxyHeader(Buffer.concat([header, Buffer.from('GET /\r\n')]));
    assert.deepEqual(read, { bytes: header.length, ...(address && { address }) });
    for (const at of header.keys())
      assert.equal(readProxyHeader(header.subarray(0, at)), 'incomplete');
  }
  for (const text of ['PROPFIND', '\r\nGET', '\u0016'])
    assert.deepEqual(readProxyHeader(Buffer.from(text)), { bytes: 0 });
  const lines = ['PROXY TCP4 a b 1 2\r\n', 'PROXY '.padEnd(107)].map((line) => Buffer.from(line));
  for (const bad of [...lines, v2('21 11 0001 00'), v2('31 11 0000'), v2('21 11 ffff')])
    assert.equal(readProxyHeader(bad), 'invalid');
});

test('[EDG23] a damaged header never throws, and yields only an address', async () => {
  const edits = fc.array(fc.tuple(fc.nat(), fc.nat(255)), { maxLength: 3 });
  await fc.assert(
    fc.property(fc.constantFrom(...HEADERS), edits, ([header], changes) => {
      const data = Buffer.from(header);
      for (const [at, byte] of changes) data[at % data.length] = byte;
      const read = readProxyHeader(data);
      if (typeof read === 'string') return;
      assert.ok(read.bytes <= data.length);
      assert.match(read.address ?? '', /^[\da-f.:]*$/);
    }),
    { numRuns: 2000 },
  );
});

test('[EDG22] the client is the last address that is not a trusted proxy', () => {
  for (const [header, expected] of [
    [undefined, '10.0.0.1'],
    ['10.9.9.9, 192.0.2.1, 10.0.0.2', '192.0.2.1'],
    ['10.0.0.3', '10.0.0.3'],
    ['192.0.2.1:4711', '192.0.2.1'],
    ['[2001:DB8::1]:4711', '2001:db8::1'],
    ['192.0.2.1, <b>', 'unknown'],
  ])
    assert.equal(clientAddress('10.0.0.1', header, isTrusted), expected);
  assert.equal(clientAddress('192.0.2.9', '10.0.0.1', isTrusted), '192.0.2.9');
});

test("[EDG22] the client's protocol is the first in X-Forwarded-Proto", () => {
  const secure = ['https', 'HTTPS', 'wss', 'https, http'];
  assert.deepEqual(
    [...secure, 'ws', 'http, https', 'httpsx', undefined].filter(isForwardedSecure),
    secure,
  );
});
