import assert from 'node:assert/strict';
import { Readable } from 'node:stream';
import { test } from 'node:test';
import { firstTarEntry, readTar, streamTar, tar, type TarEntry } from './tar.ts';

const CHUNK = Buffer.alloc(1 << 20, 'x');

async function* chunks(count: number, error?: Error): AsyncGenerator<Buffer> {
  for (let sent = 0; sent < count; sent += 1) yield CHUNK;
  if (error !== undefined) throw error;
}

const streamed = (count: number, data: AsyncIterable<Buffer> = chunks(count)): TarEntry => ({
  kind: 'stream',
  path: `file-${count}`,
  mode: 0o644,
  size: count * CHUNK.length,
  data,
});

test('a file of 9 GiB is streamed, and content that is not read is skipped', async () => {
  let bytes = 0;
  await readTar(
    streamTar([streamed(3), streamed(0), streamed(9216)]),
    async ({ name }, content) => {
      if (name === 'file-3') return;
      for await (const chunk of content) bytes += chunk.length;
    },
  );
  assert.equal(bytes, 9 * 2 ** 30);
});

test('content that fails or is too short fails the archive', async () => {
  for (const count of [0, 1]) {
    await assert.rejects(tar([streamed(2, chunks(count, new Error('lost')))]), /lost/);
    await assert.rejects(tar([streamed(2, chunks(count))]), /Size mismatch/);
  }
});

test("a reader's error within a file is reported, and closes the source", async () => {
  const source = Readable.from(chunks(1000));
  const closed = new Promise((resolve) => void source.once('close', resolve));
  const reading = readTar(streamTar([streamed(1000, source)]), async (_, content) => {
    for await (const chunk of content) assert.equal(chunk.length, 0, 'the disk is full');
  });
  await assert.rejects(reading, /the disk is full/);
  await closed;
});

test('the first entry is a file, a link or neither', async () => {
  const common = { path: 'é', mode: 0o644 };
  for (const entry of [
    { kind: 'file', data: CHUNK },
    { kind: 'file', data: Buffer.alloc(0) },
    { kind: 'link', target: 'x'.repeat(200) },
  ] as const) {
    assert.deepEqual(await firstTarEntry(await tar([{ ...common, ...entry }])), entry);
  }
  const directory = await tar([{ ...common, kind: 'directory' }, streamed(1)]);
  assert.equal(await firstTarEntry(directory), undefined);
});
