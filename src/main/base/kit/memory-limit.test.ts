import assert from 'node:assert/strict';
import { totalmem } from 'node:os';
import { test } from 'node:test';
import { memoryLimitBytes } from '../../../shared/host/memory-budget.ts';
import { anonymousBytes, MemoryWatch } from './memory-limit.ts';

const MIB = 1 << 20;

test('the use and the limit of this process are read', () => {
  assert.ok(anonymousBytes() > MIB);
  assert.ok(anonymousBytes() < memoryLimitBytes());
  assert.ok(memoryLimitBytes() <= totalmem());
});

test('low memory is logged once, and again only after a recovery', () => {
  const logged: string[] = [];
  const log = { error: (_: unknown, text: string) => void logged.push(text), debug: () => {} };
  const uses = [150, 193, 230, 180, 200, 160, 210];
  using watch = new MemoryWatch(log, 256 * MIB, () => (uses.shift() ?? assert.fail()) * MIB);
  while (uses.length > 0) watch.check();
  assert.deepEqual(logged, [
    'this node uses 193 of 256 MiB of memory and may stop responding; raise its memory limit',
    'this node uses 210 of 256 MiB of memory and may stop responding; raise its memory limit',
  ]);
});
