import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { OVERLAP_MAX, runOverlapping } from './overlap.ts';

const ITEMS = Array.from({ length: 40 }, (_, index) => index);

for (const [link, callMs, most] of [
  ['fast', 1, OVERLAP_MAX],
  ['slow', 2000, 1],
] as const) {
  test(`[FLOW5] calls on a ${link} link run ${most} at a time, and other steps alone`, async (t) => {
    let nowMs = 0;
    t.mock.method(performance, 'now', () => nowMs);
    const running = new Set<number>();
    const sizes: number[] = [];
    await runOverlapping(
      ITEMS,
      (item) => item !== 30,
      async (item) => {
        sizes.push(running.add(item).size);
        if (running.has(30)) assert.equal(running.size, 1);
        await nextTurn();
        nowMs += callMs;
        running.delete(item);
      },
    );
    assert.deepEqual([sizes.length, Math.max(...sizes), running.size], [ITEMS.length, most, 0]);
  });
}

test('[FLOW5] after a failure no call starts, and the running ones end first', async () => {
  let [started, ended] = [0, 0];
  const run = async (item: number): Promise<void> => {
    started += 1;
    await nextTurn();
    ended += 1;
    if (item >= 10) throw new Error(`item ${item}`);
  };
  await assert.rejects(
    runOverlapping(ITEMS, () => true, run),
    /item 10/,
  );
  assert.equal(ended, started);
  assert.ok(started <= 10 + OVERLAP_MAX);
});
