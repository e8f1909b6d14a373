import assert from 'node:assert/strict';
import { Readable } from 'node:stream';
import { test } from 'node:test';
import { fc } from '../../../../test/support/fast-check.ts';
import { MockEngine } from '../../../../test/support/mock-engine.ts';
import { engineClient } from './client.ts';
import { containerLogs, timestampOfText, ttyFrames } from './logs.ts';

const TIME = '2026-01-02T03:04:05.000000006Z';

test('[EXE9] the log of a TTY is cut into lines and pieces, however it arrives', async () => {
  const piece = `${TIME} ${'é'.repeat(8192)}`;
  const sent = [`${TIME} at ${TIME} ready\r\n`, `${TIME} \r\n`, piece, piece, `${TIME} end\r\n`];
  const bytes = Buffer.from([...sent, `${TIME} prompt> `].join(''));
  for (const size of [7, 1000, bytes.length]) {
    const chunks = Array.from({ length: Math.ceil(bytes.length / size) }, (_, at) =>
      bytes.subarray(at * size, (at + 1) * size),
    );
    const read = await Array.fromAsync(ttyFrames(Readable.from(chunks)), ({ data }) =>
      String(data),
    );
    assert.deepEqual(read, [...sent.map((text) => text.replace('\r', '')), `${TIME} prompt> `]);
  }
});

test('a time in UTC is read as the same time with an offset', async () => {
  const times = fc.tuple(fc.nat(2 ** 32), fc.nat(999_999_999));
  await fc.assert(
    fc.asyncProperty(times, async ([seconds, nanos]) => {
      const whole = new Date(seconds * 1000).toISOString().slice(0, 20);
      for (const zone of ['Z', '+00:00']) {
        const text = `${whole}${String(nanos).padStart(9, '0')}${zone}`;
        assert.deepEqual(timestampOfText(text), { seconds, nanos });
      }
    }),
  );
});

test('a log is streamed even if it is not followed, and a signal ends it', async () => {
  await using engine = await MockEngine.start((_, response) => response.write(`${TIME} ready\r\n`));
  const stop = new AbortController();
  const records = containerLogs(
    engineClient({ socketPath: engine.socketPath }),
    { id: 'c1', hasTty: true },
    { follow: false, tail: 5, sinceMs: 0, stdout: true, stderr: true },
    stop.signal,
  );
  assert.equal((await records.next()).done, false);
  assert.match(
    engine.requests.at(-1) ?? '',
    /^GET \/v1\.51\/containers\/c1\/logs\?follow=false&.*tail=5/,
  );
  const next = records.next();
  stop.abort();
  assert.equal((await next).done, true);
});
