/** The roles that `cluster init` gives its hosts. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { roleAt } from './founding-hosts.ts';

const rolesOf = (length: number): string =>
  Array.from({ length }, (_, index) => roleAt(index, length)[0]).join('');

test('[SET60] a new cluster has one manager or three', () => {
  assert.deepEqual([1, 2, 3, 5].map(rolesOf), ['m', 'mw', 'mmm', 'mmmww']);
});
