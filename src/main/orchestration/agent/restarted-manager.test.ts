/** How 5,000 nodes return to a manager that is slower than their reconnect window assumes, in virtual time. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Backoff } from './core/backoff.ts';
import { type Pacing, playRestart } from './testing/restarted-manager.ts';

const current: Pacing = (windowMs, randBelow) => {
  const backoff = new Backoff();
  backoff.windowMs = windowMs;
  return (attemptMs) => backoff.next(randBelow, 1, attemptMs);
};

/** A Docker Engine has the same backoff, and no window. */
const engine: Pacing = (_, randBelow) => current(0, randBelow);

/** A million tasks on a manager with two slow cores. */
const MILLION = { nodes: 5000, loadMs: 15_000, controllersMs: 8000, sessionMs: 4 } as const;
const WINDOW_MS = 12_500;

for (const [manager, loadMs] of [
  ['must load its state', MILLION.loadMs],
  ['leads at once', 0],
] as const) {
  test(`[AGT18] a manager that ${manager} waits for its nodes for less than one window in all`, () => {
    const { idleMs, down } = playRestart({ ...MILLION, loadMs, pacings: [current] });
    assert.ok(idleMs < WINDOW_MS, `${idleMs} ms`);
    assert.equal(down, 0);
  });
}

test('[AGT18] [HBT8] Docker Engines return beside the others, also to a slower manager', () => {
  const slower = { loadMs: 30_000, controllersMs: 16_000, sessionMs: 8 };
  const { backMs, down } = playRestart({
    ...MILLION,
    ...slower,
    pacings: [current, engine],
  });
  assert.ok(backMs < Infinity);
  assert.equal(down, 0);
});

test("[AGT18] [HBT8] a stranger's flood of connections delays the nodes by less than one window", () => {
  const alone = playRestart({ ...MILLION, pacings: [current] });
  const flooded = playRestart({ ...MILLION, pacings: [current], strangersPerSecond: 1000 });
  assert.ok(flooded.backMs < alone.backMs + WINDOW_MS, `${flooded.backMs} and ${alone.backMs} ms`);
  assert.equal(flooded.down, 0);
});
