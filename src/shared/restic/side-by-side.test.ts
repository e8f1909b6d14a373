import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { sideBySide } from './side-by-side.ts';

test('two runs overlap, results keep their order, and a failure leaves no run behind', async () => {
  let [running, most] = [0, 0];
  const started: number[] = [];
  async function run(turns: number): Promise<number> {
    started.push(turns);
    if (turns === 0) throw new Error('failed');
    most = Math.max(most, (running += 1));
    for (let turn = 0; turn < turns; turn += 1) await nextTurn();
    running -= 1;
    return turns;
  }
  assert.deepEqual([await sideBySide([5, 1, 2, 1], run), most], [[5, 1, 2, 1], 2]);
  started.length = 0;
  await assert.rejects(sideBySide([3, 0, 1], run), /failed/);
  assert.deepEqual([started, running], [[3, 0], 0]);
});
