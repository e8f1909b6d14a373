import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { mkdirSync, mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { VolumeSizes } from './sizes.ts';

test('the volumes that the leader names are measured, and not again until that is due', async (t) => {
  using root = mkdtempDisposableSync(join(tmpdir(), 'skein-sizes-'));
  for (const name of ['data', 'other']) {
    mkdirSync(join(root.path, 'volumes', name, '_data'), { recursive: true });
    writeFileSync(join(root.path, 'volumes', name, '_data/file'), randomBytes(1 << 20));
  }
  let changes = 0;
  const sizes = new VolumeSizes(() => (changes += 1));
  sizes.want(['data', 'missing', '../volumes/other']);
  await sizes.refresh(root.path, t.signal);
  await sizes.refresh(root.path, t.signal);
  const mebibytes = sizes.measured.map(({ name, bytes }) => [name, bytes >> 20]);
  assert.deepEqual([mebibytes, changes], [[['data', 1]], 2]);
  sizes.want([]);
  assert.deepEqual(sizes.measured, []);
});
