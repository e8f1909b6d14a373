import assert from 'node:assert/strict';
import { test } from 'node:test';
import { descriptorOf, preferenceOf, preferenceText } from './preferences.ts';

test('a preference is stored in a spec, and shown as the user wrote it', () => {
  for (const text of ['spread=node.labels.zone', 'affinity=node.labels.disk==ssd', 'pack']) {
    const descriptor = descriptorOf(text);
    assert.ok(descriptor !== undefined && preferenceOf(descriptor) !== undefined);
    assert.equal(preferenceText(descriptor), text);
  }
  assert.equal(descriptorOf('spread=node.labels.zone'), 'node.labels.zone');
  for (const text of ['', 'spread=', 'pack=x', 'affinity=', 'affinity=disk', 'node.labels.zone']) {
    assert.equal(descriptorOf(text), undefined, text);
  }
});

test('a descriptor that names no label prefers nothing', () => {
  assert.equal(preferenceOf('node.id'), undefined);
  assert.equal(preferenceOf('node.labels.'), undefined);
});
