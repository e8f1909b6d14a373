import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { TurnBudget } from './turn-budget.ts';

/** How many items of a millisecond are run in each of three turns that have so much time. */
async function itemsPerTurn(turnMs: number): Promise<number[]> {
  let nowMs = 0;
  const budget = new TurnBudget(nextTurn, () => {
    const untilMs = nowMs + turnMs;
    return () => nowMs < untilMs;
  });
  const counts: number[] = [];
  while (counts.length < 3) {
    const fromMs = nowMs;
    for (; !budget.isSpent; nowMs += 1) budget.spend(1);
    counts.push(nowMs - fromMs);
    await budget.more();
  }
  return counts;
}

test('[STO21] a turn ends by count or by the clock, and never without an item', async () => {
  assert.deepEqual(await itemsPerTurn(Infinity), [450, 450, 450]);
  assert.deepEqual(await itemsPerTurn(4), [5, 5, 5]);
  assert.deepEqual(await itemsPerTurn(0), [1, 1, 1]);
});
