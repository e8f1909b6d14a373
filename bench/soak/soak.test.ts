import assert from 'node:assert/strict';
import { mkdirSync, mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { readDirectory } from './sample.ts';
import { judge, type Point } from './verdict.ts';

const hour = (valueAt: (minute: number) => number): Point[] =>
  Array.from({ length: 60 }, (_, minute) => ({ minute, value: valueAt(minute) }));

test('warm-up and spikes do not count as growth', () => {
  const points = hour((minute) => Math.min(minute, 25) + (minute > 54 ? 100 : 0));
  const verdict = { result: 'level', last: 25, peak: 125, perHour: 0 };
  assert.deepEqual(judge(points, { tolerance: 1 }), verdict);
});

test('a leak is detected despite the sawtooth of garbage collection', () => {
  const points = hour((minute) => minute / 2 + 10 * (minute % 5));
  const { result, perHour } = judge(points, { tolerance: 4 });
  assert.deepEqual([result, perHour], ['GROWING', 30]);
});

test('delayed garbage collection is not reported as a leak', () => {
  const points = hour((minute) => (minute % 5 >= (minute < 45 ? 4 : 2) ? 60 : 0));
  assert.equal(judge(points, { tolerance: 4 }).result, 'level');
});

test('a series may grow up to its bound, and never beyond', () => {
  const rising = hour((minute) => minute);
  assert.equal(judge(rising, { tolerance: 1, bound: 59 }).result, 'within its bound');
  const spike = hour((minute) => (minute === 3 ? 60 : 0));
  assert.equal(judge(spike, { tolerance: 1, bound: 59 }).result, 'OVER ITS BOUND');
});

test('a run with too few samples gets no verdict on growth', () => {
  assert.equal(judge(hour(() => 1).slice(0, 11), { tolerance: 1 }).result, 'too few samples');
});

test('each file of a state directory counts in exactly one part', () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-soak-'));
  for (const file of ['worker/logs/a/1', 'worker/logs/2', 'worker/usage', 'worker/usage.new']) {
    mkdirSync(dirname(join(directory.path, file)), { recursive: true });
    writeFileSync(join(directory.path, file), Buffer.alloc(1 << 18));
  }
  const parts = readDirectory(directory.path).map(({ name, value }) => [name, value]);
  assert.deepEqual(Object.fromEntries(parts), {
    'worker/logs': 0.5,
    'worker/usage': 0.25,
    'other files': 0.25,
    'number of other files': 1,
  });
});
