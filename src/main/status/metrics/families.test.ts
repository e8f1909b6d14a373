import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { FAMILIES } from './families.ts';

test('[MET7] the manual lists every family with its labels', () => {
  const page = readFileSync('docs/reference/metric-rules.md', 'utf8');
  const listed = [...page.matchAll(/^\| `((?:skein|process)_\w+)` \|([^|]*)\|/gm)].map(
    ([, name, labels = '']) => [name, ...(labels.match(/\w+/g) ?? [])].join(' '),
  );
  const defined = Object.entries(FAMILIES).map(([name, [, ...labels]]) =>
    [name, ...labels].join(' '),
  );
  assert.deepEqual(listed, defined);
});

test('[MET7] the example rules name only families that exist', () => {
  const rules = readFileSync('examples/prometheus/rules.yml', 'utf8');
  const names = new Set(rules.match(/\b(?:skein|process)_\w+/g));
  assert.deepEqual([...names.difference(new Set(Object.keys(FAMILIES)))], ['skein_target']);
});
