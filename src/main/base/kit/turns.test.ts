import assert from 'node:assert/strict';
import { test } from 'node:test';
import { REAL_TURNS } from './turns.ts';

const DAY_MS = 24 * 3600 * 1000;

test('a delay longer than a timer holds is kept', ({ mock }) => {
  mock.timers.enable({ apis: ['setTimeout'] });
  let runs = 0;
  REAL_TURNS.after(60 * DAY_MS, () => (runs += 1));
  for (let day = 0; day < 59; day += 1) mock.timers.tick(DAY_MS);
  assert.equal(runs, 0);
  // A mocked timer that is set while another runs begins at the end of the tick.
  for (let day = 0; day < 3; day += 1) mock.timers.tick(DAY_MS);
  assert.equal(runs, 1);
});

test('a delay can be taken back, also in its later steps', ({ mock }) => {
  mock.timers.enable({ apis: ['setTimeout'] });
  const cancel = REAL_TURNS.after(60 * DAY_MS, () => assert.fail('it was taken back'));
  for (let day = 0; day < 50; day += 1) mock.timers.tick(DAY_MS);
  cancel();
  for (let day = 0; day < 50; day += 1) mock.timers.tick(DAY_MS);
});

test('a piece of work runs out of time once it has used up its turn', async ({ mock }) => {
  let nowMs = performance.now();
  mock.method(performance, 'now', () => nowMs);
  // In the queue, because another test may have used up the current turn.
  await new Promise<void>((resolve) => {
    REAL_TURNS.soon(() => {
      const hasTime = REAL_TURNS.turn();
      assert.ok(hasTime());
      nowMs += 3;
      assert.ok(hasTime());
      nowMs += 2;
      assert.ok(!hasTime());
      resolve();
    });
  });
});

test('pieces that use up a turn run in order, and what else is due comes between them', async () => {
  const seen: string[] = [];
  const piece = (name: string) => () => {
    seen.push(name);
    setTimeout(() => seen.push('timer'), 1);
    const hasTime = REAL_TURNS.turn();
    while (hasTime());
  };
  REAL_TURNS.soon(piece('a'));
  REAL_TURNS.soon(piece('taken back'))();
  REAL_TURNS.soon(piece('b'));
  await new Promise<void>((resolve) => void REAL_TURNS.soon(resolve));
  assert.deepEqual(seen, ['a', 'timer', 'b', 'timer']);
});

/** Runs `work` in the line, and tells whether a piece that begins right after it has time. */
function hasTimeAfter(work: () => void): Promise<boolean> {
  return new Promise((resolve) => {
    REAL_TURNS.soon(() => {
      work();
      process.nextTick(() => resolve(REAL_TURNS.turn()()));
    });
  });
}

test('work that starts outside the queue gets only the rest of the turn', async ({ mock }) => {
  let nowMs = performance.now();
  mock.method(performance, 'now', () => nowMs);
  assert.equal(await hasTimeAfter(() => (nowMs += 9)), false);
  assert.equal(await hasTimeAfter(() => (nowMs += 7)), true);
});
