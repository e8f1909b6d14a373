import assert from 'node:assert/strict';
import { test } from 'node:test';
import { freeBuffer } from './free-buffer.ts';

const LARGE = 2 ** 20;

test('a large buffer is freed at once, and freeing it again does nothing', () => {
  const bytes = Buffer.alloc(LARGE);
  freeBuffer(bytes);
  freeBuffer(bytes);
  assert.equal(bytes.buffer.detached, true);
});

test('small buffers, parts of a buffer and shared memory are not freed', () => {
  const kept = [
    Buffer.from('pooled'),
    Buffer.alloc(LARGE).subarray(1),
    new Uint8Array(new SharedArrayBuffer(LARGE)),
  ];
  for (const bytes of kept) freeBuffer(bytes);
  assert.deepEqual(
    kept.map(({ length }) => length),
    [6, LARGE - 1, LARGE],
  );
});
