import assert from 'node:assert/strict';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { test } from 'node:test';
import { gzipSync } from 'node:zlib';
import { tar } from '../../../../shared/host/docker/tar.ts';
import { wholeArchive } from './whole-archive.ts';

function passed(archive: Buffer, chunkBytes: number): Promise<Buffer> {
  const chunks = Array.from({ length: Math.ceil(archive.length / chunkBytes) }, (_, index) =>
    archive.subarray(index * chunkBytes, (index + 1) * chunkBytes),
  );
  return buffer(wholeArchive(Readable.from(chunks)));
}

test('[ACC10] an archive that is cut off fails, also after a file that ends in zeros', async () => {
  const archive = await tar([
    { kind: 'directory', path: 'a', mode: 0o755 },
    { kind: 'file', path: 'a/zeros', mode: 0o644, data: Buffer.alloc(2048) },
    { kind: 'file', path: 'long'.repeat(50), mode: 0o644, data: Buffer.from('text') },
  ]);
  for (const chunkBytes of [100, 512, 65_536]) {
    for (const whole of [archive, gzipSync(archive), gzipSync(archive, { level: 0 })])
      assert.deepEqual(await passed(whole, chunkBytes), whole);
    for (let bytes = 512; bytes <= archive.length - 1024; bytes += 256)
      await assert.rejects(passed(archive.subarray(0, bytes), chunkBytes), /cut off/);
  }
  await assert.rejects(passed(Buffer.alloc(0), 1), /empty/);
});
