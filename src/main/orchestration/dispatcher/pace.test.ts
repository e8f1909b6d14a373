import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Random } from '../../../shared/kit/random.ts';
import { type Cancel, REAL_TURNS } from '../../base/kit/turns.ts';
import { VirtualTime } from '../leader/testing/virtual-time.ts';
import { BURST, Pace } from './pace.ts';

test('loops go on in the order in which they came, a few in each turn', async () => {
  const pace = new Pace(1, REAL_TURNS);
  const went: { readonly loop: number; readonly turn: number }[] = [];
  let turn = 0;
  let isOver = false;
  const count = (): void => {
    turn += 1;
    if (!isOver) setImmediate(count);
  };
  setImmediate(count);
  const loops = Array.from({ length: 100 }, async (_, loop) => {
    await pace.turn();
    went.push({ loop, turn });
  });
  await Promise.all(loops);
  isOver = true;
  assert.deepEqual(
    went.map(({ loop }) => loop),
    Array.from({ length: 100 }, (_, loop) => loop),
  );
  const turns = Map.groupBy(went, (one) => one.turn);
  assert.ok(turns.size >= 6, `100 loops went on in ${turns.size} turns`);
});

test('a loop does not continue before its batching window is over', async () => {
  const pace = new Pace(20, REAL_TURNS);
  const fromMs = performance.now();
  await pace.turn();
  assert.ok(performance.now() - fromMs >= 20);
});

test('[DSP21] a loop that skips the batching window sets no timer', async () => {
  const pace = new Pace(20, { ...REAL_TURNS, after: () => assert.fail('set a timer') });
  await pace.turn({ gathers: false });
});

test('[DSP18] while calls wait one loop goes on in a turn, and more as soon as none does', async () => {
  const asked: (() => void)[] = [];
  const soon = (run: () => void): Cancel => {
    asked.push(run);
    return () => undefined;
  };
  let callsWait = true;
  const pace = new Pace(0, { ...REAL_TURNS, soon }, { callsWait: () => callsWait });
  const went: number[] = [];
  for (const loop of [1, 2, 3, 4, 5]) void pace.turn().then(() => went.push(loop));
  const turn = async (): Promise<number[]> => {
    for (const run of asked.splice(0)) run();
    await Promise.resolve();
    return went.splice(0);
  };
  assert.deepEqual([await turn(), await turn()], [[1], [2]]);
  callsWait = false;
  assert.deepEqual(await turn(), [3, 4, 5]);
});

/** How long ten streams wait while `tasks` more are assigned every 5 ms, `commits` times. */
async function waitedMs(tasks: number, commits: number, followsMs = 0): Promise<number> {
  const time = new VirtualTime(new Random(1n), 0);
  const pace = new Pace(10, time.turns, { tasksFollow: () => time.nowMs() < followsMs });
  const all = Promise.all(Array.from({ length: 10 }, () => pace.turn())).then(() => time.nowMs());
  for (let i = 0; i < commits; i += 1) {
    pace.assigned(tasks);
    await time.pass(5);
  }
  await time.pass(1000);
  return await all;
}

const between = (ms: number, from: number): boolean => ms >= from && ms < from + 10;

test('[DSP22] streams wait for the rest of a burst, until their messages are large or time is up', async () => {
  assert.ok(between(await waitedMs(100, 1), 10), 'one commit');
  assert.ok(between(await waitedMs(2, 100), 10), 'a trickle');
  assert.ok(between(await waitedMs(30, 6), 35), 'until it ends');
  assert.ok(between(await waitedMs(30, 100), 50), 'until each has 32 tasks');
  assert.ok(between(await waitedMs(100, 1, 80), 80), 'until the uncommitted tasks have come');
  assert.ok(between(await waitedMs(100, 1, Infinity), 10 + BURST.holdMs), 'not forever');
});
