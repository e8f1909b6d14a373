import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { collectBufferGarbage } from './buffer-garbage.ts';

test('a small node frees unused buffers once they have grown', async (t) => {
  t.mock.method(process, 'constrainedMemory', () => 512 * 2 ** 20);
  const unused = new WeakRef(new ArrayBuffer(20 * 2 ** 20));
  await nextTurn();
  collectBufferGarbage();
  assert.equal(unused.deref(), undefined);
});
