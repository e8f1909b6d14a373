/** Virtual time for code that imports `setTimeout` from `node:timers/promises`. */
import { syncBuiltinESMExports } from 'node:module';
import type { TestContext } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';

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
