import assert from 'node:assert/strict';
import { closeSync, openSync } from 'node:fs';
import { test } from 'node:test';
import { DescriptorWatch } from './descriptors.ts';
import { descriptorLimit } from '../../../shared/host/descriptor-limit.ts';

test('a shortage of file descriptors is logged once, with the count and the limit', () => {
  assert.ok(descriptorLimit() > 0);
  const printed: string[] = [];
  const limit = 400;
  using watch = new DescriptorWatch({ error: (_, text) => void printed.push(text) }, limit);
  watch.check();
  assert.deepEqual(printed, []);
  const files = Array.from({ length: limit }, () => openSync('/dev/null', 'r'));
  watch.check();
  watch.check();
  for (const file of files) closeSync(file);
  watch.check();
  assert.equal(printed.length, 1);
  assert.match(printed[0] ?? '', /^4\d\d of 400 file descriptors are in use/);
});
