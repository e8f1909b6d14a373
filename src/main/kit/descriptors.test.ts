import assert from 'node:assert/strict';
import { closeSync, openSync } from 'node:fs';
import { test } from 'node:test';
import { DescriptorWatch, descriptorLimit } from './descriptors.ts';

test('that descriptors run out is told once, with the numbers', () => {
  assert.ok(descriptorLimit() > 0);
  const said: string[] = [];
  const limit = 400;
  using watch = new DescriptorWatch({ error: (_, text) => void said.push(text) }, limit);
  watch.look();
  assert.deepEqual(said, []);
  const files = Array.from({ length: limit }, () => openSync('/dev/null', 'r'));
  watch.look();
  watch.look();
  for (const file of files) closeSync(file);
  watch.look();
  assert.equal(said.length, 1);
  assert.match(said[0] ?? '', /^4\d\d of 400 file descriptors are in use/);
});
