/** Virtual time that also drives the global timers, and requests that are spread over it. */
import assert from 'node:assert/strict';
import { mock } from 'node:test';
import { REAL_TURNS } from '../../../src/main/base/kit/turns.ts';
import { EPOCH_MS, World } from '../world.ts';

/**
 * A phase's requests are spread over this time, so that few are batched. It is the same at every size, and so is
 * the number of heartbeats and other periodic work.
 */
const SPREAD_MS = 8000;
const SETTLE_MS = 7000;
/** How often the global timers, which the feeds use, catch up with the virtual time. */
const TICK_MS = 50;

export async function spread<T>(
  world: World,
  items: readonly T[],
  act: (item: T) => Promise<unknown>,
): Promise<void> {
  let done = 0;
  for (const [i, item] of items.entries())
    world.after(
      (i * SPREAD_MS) / items.length,
      () => void act(item).then(() => (done += 1), world.fail),
    );
  await world.pass(SPREAD_MS + SETTLE_MS);
  assert.equal(done, items.length, 'a request was not answered');
}

export async function inVirtualTime<T>(run: (world: World) => Promise<T>): Promise<T> {
  const world = new World(1n, undefined, EPOCH_MS);
  const { turns } = world.time;
  const real = { ...REAL_TURNS };
  Object.assign(REAL_TURNS, turns);
  performance.now = turns.nowMs;
  mock.timers.enable({ apis: ['setTimeout', 'setInterval', 'Date'], now: EPOCH_MS });
  turns.every(TICK_MS, () => mock.timers.tick(TICK_MS));
  try {
    return await run(world);
  } finally {
    mock.timers.reset();
    Reflect.deleteProperty(performance, 'now');
    Object.assign(REAL_TURNS, real);
  }
}
