import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { drainRequests } from './drain.ts';

const STEP_MS = 250;

for (const [title, isLast, idleAtMs, expected] of [
  ['the last task serves while it has an event stream', true, Infinity, [false, 30_000, 5500]],
  ['the last task stops soon after its upload has ended', true, 12_000, [true, 13_000, 2000]],
  ['a task that has a sibling gets no more requests', false, 12_000, [true, 12_000, 12_000]],
] as const) {
  test(`[EDG60] ${title}`, async (t) => {
    t.mock.timers.enable({ apis: ['setTimeout', 'Date'] });
    let [pausedAtMs, longestMs] = [0, 0];
    const resume = (): void => void (longestMs = Math.max(longestMs, Date.now() - pausedAtMs));
    const pause = async (): Promise<void> => {
      pausedAtMs = Date.now();
      if (idleAtMs <= pausedAtMs) return;
      await new Promise(
        (resolve) => void setTimeout(resolve, Math.min(idleAtMs - pausedAtMs, 1e6)),
      );
    };
    const drained = drainRequests({ pause, resume, isLast: () => isLast }, 30_000);
    while ((await Promise.race([drained, nextTurn()])) === undefined) t.mock.timers.tick(STEP_MS);
    resume();
    assert.deepEqual([await drained, Date.now()], expected.slice(0, 2));
    assert.ok(longestMs <= expected[2] + STEP_MS, `requests waited for ${longestMs} ms`);
  });
}
