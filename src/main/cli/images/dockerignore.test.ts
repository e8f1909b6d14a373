import assert from 'node:assert/strict';
import { mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { exclusionTest } from './dockerignore.ts';

const FILES = ['a~', '#a#', 'a.pyc', 'a.pyd', 'a-', 'a]', 'a*', 'aé', 'a😀', 'ad', 'a1', '[id]/p'];

test('brackets in a pattern may hold any character', () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-ignore-'));
  const recipe = { context: directory.path, dockerfile: undefined };
  for (const [pattern, excluded] of [
    ['*[~#]', ['a~', '#a#']],
    ['**/*.py[co]', ['a.pyc']],
    ['a[0-9c-e]', ['ad', 'a1']],
    ['a[^!-~]', ['aé', 'a😀']],
    ['a[*😀]', ['a*', 'a😀']],
    ['a[\\]\\-]', ['a-', 'a]']],
    ['\\[id\\]', ['[id]/p']],
    ['a[z-a]', []],
    ['a[', []],
  ] as const) {
    writeFileSync(join(directory.path, '.dockerignore'), pattern);
    assert.deepEqual(FILES.filter(exclusionTest(recipe)), excluded, pattern);
  }
});
