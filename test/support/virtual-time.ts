/** Virtual time for code that imports `setTimeout` from `node:timers/promises`. */
import { syncBuiltinESMExports } from 'node:module';
import type { TestContext } from 'node:test';
import timers, { setImmediate as nextTurn } from 'node:timers/promises';

const STEP_MS = 50;

/** Stops `Date` and the timeouts until the test ends. Returns a function that lets time pass. */
export function virtualTime(t: TestContext): (ms: number) => Promise<void> {
  t.mock.timers.enable({ apis: ['setTimeout', 'Date'], now: Date.now() });
  syncBuiltinESMExports();
  t.after(() => {
    t.mock.timers.reset();
    syncBuiltinESMExports();
  });
  return async (ms) => {
    for (let left = ms; left > 0; left -= STEP_MS) {
      t.mock.timers.tick(Math.min(left, STEP_MS));
      await nextTurn();
    }
  };
}

/** For tests with real sockets: until the test ends, each sleep of exactly this length takes one step. */
export function shortenSleeps(t: TestContext, lengthMs: number): void {
  const { setTimeout: sleep } = timers;
  const shortened: typeof sleep = (ms, ...rest) => sleep(ms === lengthMs ? STEP_MS : ms, ...rest);
  const { mock } = t.mock.method(timers, 'setTimeout', shortened);
  syncBuiltinESMExports();
  t.after(() => {
    mock.restore();
    syncBuiltinESMExports();
  });
}
