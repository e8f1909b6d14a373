import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ENTRIES_MAX, WeakCache } from './weak-cache.ts';

test('a cache knows the latest of the objects that live, and no more than its limit', () => {
  const cache = new WeakCache<object, number>();
  const keys = Array.from({ length: 3 * ENTRIES_MAX }, () => ({}));
  for (const [i, key] of keys.entries()) {
    cache.set(key, i);
    assert.equal(cache.get(key), i);
  }
  const known = keys.flatMap((key) => cache.get(key) ?? []);
  assert.deepEqual(known, [...keys.keys()].slice(-ENTRIES_MAX));
});
