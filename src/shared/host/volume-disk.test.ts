import assert from 'node:assert/strict';
import { mkdtempDisposableSync, readdirSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { until } from '../../../test/support/until.ts';
import { errorWithCode } from '../kit/why.ts';
import { VolumeDisks } from './volume-disk.ts';

test('[LEASE19] the write that tests a disk leaves no trace in the volume', async () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-disk-'));
  const look = () => [readdirSync(directory.path), statSync(directory.path).mtimeMs];
  const before = look();
  assert.equal(await new VolumeDisks().works(directory.path), true);
  assert.deepEqual(look(), before);
});

test('[LEASE19] a disk has failed after an I/O error, but not if it is full or has no unnamed files', async () => {
  const disks = new VolumeDisks((code) => Promise.reject(errorWithCode(code, code)));
  const codes = ['EIO', 'EROFS', 'ENOSPC', 'ENOTSUP', 'ENOTDIR'];
  const results = await Promise.all(codes.map((code) => disks.works(code)));
  assert.deepEqual(results, [false, false, true, true, true]);
});

test('[LEASE19] a write that stalls is a failure until it ends, and no writes pile up', async (t) => {
  const { promise, resolve } = Promise.withResolvers<void>();
  const write = t.mock.fn(() => promise);
  assert.equal(
    await new VolumeDisks(() => promise, { answerMs: 1, stallMs: 1e9 }).works('a'),
    true,
  );
  const disks = new VolumeDisks(write, { answerMs: 1, stallMs: 0 });
  for (const directory of ['a', 'b', 'a']) assert.equal(await disks.works(directory), false);
  assert.equal(write.mock.callCount(), 1);
  resolve();
  await until('it works again', 60_000, () => disks.works('a'));
});
