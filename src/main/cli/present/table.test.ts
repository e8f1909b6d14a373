import assert from 'node:assert/strict';
import { test } from 'node:test';
import { tableOf, wrap } from './table.ts';

const SHAPE = [
  { title: 'name', cell: (name: string) => name },
  { title: 'x', cell: () => '|' },
];

test('columns align with wide characters, emoji and combining marks', () => {
  assert.deepEqual(tableOf(['日本語', 'e\u0301', '👍🏽', 'a\u202Eb'], SHAPE, undefined).split('\n'), [
    'NAME     X',
    '日本語   |',
    'e\u0301        |',
    '👍🏽       |',
    'a b      |',
    '',
  ]);
});

test('text wraps by columns, and never inside a character', () => {
  assert.deepEqual(wrap('日本語の文 ab', 5), ['日本', '語の', '文 ab']);
  assert.deepEqual(wrap('a👍🏽👍🏽', 4), ['a👍🏽', '👍🏽']);
});

test('one huge cell is printed whole, and does not pad the other rows to its width', () => {
  const huge = 'x'.repeat(100_000);
  const [, first, second] = tableOf([huge, 'a'], SHAPE, undefined).split('\n');
  assert.equal(first, `${huge}   |`);
  assert.equal(second?.length, 1004);
});
