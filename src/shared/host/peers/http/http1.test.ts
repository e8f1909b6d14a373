import assert from 'node:assert/strict';
import { Socket } from 'node:net';
import { finished } from 'node:stream/promises';
import { test } from 'node:test';
import { fc } from '../../../../../test/support/fast-check.ts';
import type { TaskRequest } from './attempt.ts';
import { FIELD_VALUE, ResponseParser, TOKEN } from './http1-parser.ts';
import { RequestBody, requestHead } from './http1-request.ts';

function parse(text: string, step = text.length, method = 'GET') {
  const seen = { headers: {}, body: '', used: 0 };
  const parser = new ResponseParser(method, {
    onInterim: () => undefined,
    onHead: (_status, headers) => (seen.headers = headers),
    onData: (chunk) => (seen.body += chunk.toString('latin1')),
  });
  try {
    for (let at = 0; at < text.length; at += step) {
      seen.used += parser.push(Buffer.from(text.slice(at, at + step), 'latin1'));
    }
  } catch (error) {
    assert.equal(Object.getPrototypeOf(error), Error.prototype);
    return undefined;
  }
  return { ...seen, isDone: parser.isDone, isReusable: parser.isReusable };
}

const OK = 'HTTP/1.1 200 OK\r\n';
const LENGTH = 'Content-Length: 2\r\n\r\nok';
const CHUNKED = 'Transfer-Encoding: chunked\r\n\r\n';
const CHUNKS = `${CHUNKED}1\r\no\r\n01;a=b\r\nk\r\n0\r\nA: b\r\n\r\n`;

test('[EDG40] [EDG41] a repaired response is the last of its connection', () => {
  const clean = [LENGTH, CHUNKS, `Constructor: a\r\n__proto__: b\r\n${LENGTH}`];
  const repaired = [
    `Content-Length: 2\r\n${LENGTH}`,
    'Content-Length: 2, 2\r\n\r\nok',
    'Content-Length : 2\r\n\r\nok',
    'Content-Length:\r\n 2\r\n\r\nok',
    'Content-Length: 2\n\nok',
    `Content-Length: 9\r\n${CHUNKS}`,
    `Transfer-Encoding: chunked\r\n${CHUNKS}`,
    `Transfer-Encoding: identity\r\n${LENGTH}`,
    `Connection: a, Close\r\n${LENGTH}`,
    `${LENGTH}${OK}${LENGTH}`,
  ];
  for (const rest of [...clean, ...repaired]) {
    const expected = { body: 'ok', isDone: true, isReusable: clean.includes(rest) };
    assert.partialDeepStrictEqual(parse(OK + rest), expected, rest);
  }
  const empty = { isDone: true, isReusable: false };
  assert.partialDeepStrictEqual(parse(OK + CHUNKED, 1, 'HEAD'), empty);
  assert.partialDeepStrictEqual(parse(`HTTP/1.1 304\r\n${CHUNKED}`), empty);
});

test('[EDG41] a response whose end is ambiguous is refused', () => {
  for (const rest of [
    ...['2, 3', '+2', '-2', '0x2', '2 2', '', '9'.repeat(16)].map(
      (each) => `Content-Length: ${each}\r\n\r\n`,
    ),
    ...['2\nok', '2;a\rb\r\n', '-2\r\n', '\r\n', `${'f'.repeat(14)}\r\n`, '1\r\nok\r\n'].map(
      (each) => CHUNKED + each,
    ),
    `Transfer-Encoding: gzip\r\n${CHUNKS}`,
    `A: b\r${LENGTH}`,
    ` ${LENGTH}`,
    'A: b\r\n'.repeat(10_000),
    `${CHUNKED}1;${'a'.repeat(50_000)}`,
  ]) {
    assert.equal(parse(OK + rest), undefined, rest.slice(0, 80));
  }
});

test('[EDG40] a damaged response is parsed the same in any pieces, and yields only valid headers', async () => {
  const insert = fc.constantFrom(
    '',
    '\r',
    '\n',
    '\r\n',
    ' ',
    ':',
    ',',
    '0',
    'f',
    '\0',
    '\xa0',
    LENGTH,
    CHUNKED,
  );
  const edits = fc.array(fc.tuple(fc.nat(100), fc.nat(2), insert), { maxLength: 3 });
  const steps = fc.integer({ min: 1, max: 20 });
  const property = fc.property(
    fc.constantFrom(LENGTH, CHUNKS),
    edits,
    steps,
    (rest, changes, step) => {
      const text = changes.reduce(
        (all, [at, cut, added]) => all.slice(0, at) + added + all.slice(at + cut),
        `${OK}A: b\r\n${rest}`,
      );
      const whole = parse(text);
      assert.deepEqual(parse(text, step), whole);
      for (const [name, value] of Object.entries(whole?.headers ?? {})) {
        assert.match(name, TOKEN);
        assert.match(String(value), FIELD_VALUE);
        if (name === 'content-length' && whole?.isDone === true)
          assert.equal(whole.body.length, Number(value));
      }
    },
  );
  await fc.assert(property, { numRuns: 3000 });
});

test('[EDG41] a request has one framing, and no text of a client can add a line', async () => {
  const request: TaskRequest = {
    serviceId: 's',
    port: 80,
    isH2c: false,
    timeoutMs: 1,
    method: 'POST',
    path: '/',
    headers: [],
    hasBody: true,
  };
  for (const change of [
    { method: 'GET / HTTP/1.1' },
    { method: 'CONNECT' },
    { path: '/ HTTP/1.1' },
    { path: '/\u010a' },
    { upgrade: 'a\nb' },
    { headers: ['a', 'b\r\nc: d'] },
    { headers: ['a', 'b\u010a'] },
    { headers: ['content-length ', '1'] },
    { headers: ['content-length', '1e1'] },
    { headers: ['content-length', '1', 'Content-Length', '2'] },
  ]) {
    assert.equal(requestHead({ ...request, ...change }), undefined, JSON.stringify(change));
  }
  const headers = ['Content-Length', '05', 'Transfer-Encoding', 'chunked'];
  const start = 'POST / HTTP/1.1\r\nconnection: keep-alive\r\ncontent-length:';
  assert.equal(requestHead({ ...request, headers })?.text, `${start} 5\r\n`);
  assert.equal(requestHead({ ...request, headers, hasBody: false })?.text, `${start} 0\r\n`);
  for (const body of ['', 'abc']) {
    await assert.rejects(
      finished(new RequestBody(new Socket(), 2, () => undefined).end(body)),
      /Content-Length/,
    );
  }
});
