import assert from 'node:assert/strict';
import { Readable } from 'node:stream';
import { test } from 'node:test';
import { ttyFrames } from './logs.ts';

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
