import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isHostOfPreview, matchesPattern, patternProblem } from './previews.ts';

test('[PRV1] a pattern ends with a hyphen and *, which matches letters and digits', () => {
  for (const text of ['shop-pr-*', 'a-*', '9-x-*']) assert.equal(patternProblem(text), undefined);
  const invalid = ['*', '-*', 'shop*', 'shop-*-pr', 'shop-**', 'a-*-*', 'Shop-*', 'a_b-*', 'a--*'];
  for (const text of [...invalid, 'shop-1', 'a.b-*', 'a-*\n', `${'a'.repeat(62)}-*`])
    assert.match(patternProblem(text) ?? '', /not a valid pattern/, text);
  for (const name of ['shop-pr-42', 'shop-pr-fix2']) assert.ok(matchesPattern('shop-pr-*', name));
  for (const name of [
    'shop-pr-',
    'shop-pr',
    'shop-pr-4-2',
    'shop-pr-A',
    'shop-pr-*',
    'shop-pr-1_a',
  ])
    assert.ok(!matchesPattern('shop-pr-*', name), name);
});

test("[PRV11] a preview's host begins with its name, or with NAME-- before it", () => {
  for (const host of ['shop-pr-1.example.net', 'api--shop-pr-1.example.net'])
    assert.ok(isHostOfPreview(host, 'shop-pr-1'), host);
  for (const label of ['shop-pr-11', 'api-shop-pr-1', '*.shop-pr-1', 'www.shop-pr-1', 'shop'])
    assert.ok(!isHostOfPreview(`${label}.example.net`, 'shop-pr-1'), label);
});
