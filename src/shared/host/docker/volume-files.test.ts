import assert from 'node:assert/strict';
import { linkSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { MARKER_FILE } from '../../model/data/volume-marker.ts';
import { measure, readMarker } from './volume-files.ts';

test('[VAPI11] a marker that cannot be read does not count as missing', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-marker-'));
  t.after(() => rmSync(directory, { recursive: true }));
  assert.equal(await readMarker(join(directory, '_data')), undefined);
  mkdirSync(join(directory, MARKER_FILE));
  await assert.rejects(readMarker(join(directory, '_data')), /cannot read/);
});

test('a file with hard links counts once in the size of a volume', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-measure-'));
  t.after(() => rmSync(directory, { recursive: true }));
  writeFileSync(join(directory, 'file'), Buffer.alloc(65_536, 1));
  const bytes = await measure(directory);
  assert.ok(bytes !== undefined && bytes > 0);
  linkSync(join(directory, 'file'), join(directory, 'link'));
  assert.equal(await measure(directory), bytes);
});
