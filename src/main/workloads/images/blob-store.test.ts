import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { zstdCompressSync } from 'node:zlib';
import { blobOf } from '../../../../test/support/stored-images.ts';
import { silentLog } from '../../log.ts';
import { importBlobFiles } from './backup.ts';
import { BlobStore, LEASE_MS } from './blob-store.ts';
import { blobFileName, blobsDirectory } from './files.ts';

const layerOf = (text: string) => ({
  blob: blobOf(Buffer.from(text)),
  packed: zstdCompressSync(text),
});
const [a, b] = [layerOf('a'), layerOf('b')];

function storeIn(t: TestContext) {
  const stateDir = mkdtempSync(join(tmpdir(), 'skein-blobs-'));
  const directory = blobsDirectory(stateDir);
  const clock = { nowMs: 0 };
  const onLost = t.mock.fn();
  const store = new BlobStore({ directory, nowMs: () => clock.nowMs, onLost, log: silentLog });
  t.after(async () => {
    await store.close();
    rmSync(stateDir, { recursive: true });
  });
  return { stateDir, directory, clock, onLost, store };
}

async function* brokenOff(): AsyncGenerator<Uint8Array> {
  yield await Promise.resolve(a.packed.subarray(0, 4));
  throw new Error('the client has gone');
}

test('[IMG1] a write that is broken off leaves no file, and the next one works', async (t) => {
  const { directory, store } = storeIn(t);
  await assert.rejects(store.write(a.blob, brokenOff()), /the client has gone/);
  assert.deepEqual(readdirSync(directory), []);
  await store.write(a.blob, [a.packed.subarray(0, 4), a.packed.subarray(4)]);
  assert.deepEqual(Buffer.concat(await Array.fromAsync(store.read(a.blob))), a.packed);
  const empty = layerOf('');
  await store.write(empty.blob, [empty.packed]);
  assert.deepEqual(store.get(empty.blob.digest), empty.blob);
});

test('[IMG8] a blob of no image is kept for an hour after a restart or its last use', async (t) => {
  const { directory, clock, store } = storeIn(t);
  mkdirSync(directory, { recursive: true });
  for (const { blob, packed } of [a, b]) writeFileSync(join(directory, blobFileName(blob)), packed);
  writeFileSync(join(directory, 'crashed.partial'), 'x');
  await store.open();
  await store.sweep(new Set());
  assert.equal(readdirSync(directory).length, 2);
  clock.nowMs = LEASE_MS;
  store.lease([a.blob.digest]);
  await store.sweep(new Set());
  assert.deepEqual(readdirSync(directory), [blobFileName(a.blob)]);
  clock.nowMs = 2 * LEASE_MS;
  await store.sweep(new Set([a.blob.digest]));
  assert.deepEqual(readdirSync(directory), [blobFileName(a.blob)]);
});

test('[IMG11] imported files are blobs of the store, and a deleted one is noticed', async (t) => {
  const { stateDir, directory, onLost, store } = storeIn(t);
  const copy = join(stateDir, 'copy');
  mkdirSync(join(copy, 'sha256'), { recursive: true });
  writeFileSync(join(copy, 'sha256', blobFileName(a.blob)), a.packed);
  writeFileSync(join(copy, 'sha256', `${blobFileName(b.blob)}.partial`), b.packed);
  assert.equal(await importBlobFiles(copy, stateDir), 1);
  await store.open();
  assert.deepEqual(Buffer.concat(await Array.fromAsync(store.read(a.blob))), a.packed);
  rmSync(directory, { recursive: true });
  await assert.rejects(Array.fromAsync(store.read(a.blob)), { code: 'ENOENT' });
  assert.deepEqual([store.get(a.blob.digest), onLost.mock.callCount()], [undefined, 1]);
});
