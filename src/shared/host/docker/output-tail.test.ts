import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { withTail } from './output-tail.ts';

const CHUNK = Buffer.alloc(64 << 10);

/** A command with this many chunks of output, whose reader has taken the first one. */
async function stalled(t: TestContext, chunks: number, failure?: Error) {
  let nowMs = 0;
  t.mock.timers.enable({ apis: ['setInterval'] });
  t.mock.method(performance, 'now', () => nowMs);
  const engine = { sent: 0, isRunning: () => Promise.resolve(true) };
  async function* source(): AsyncGenerator<Buffer> {
    for (; engine.sent < chunks; engine.sent += 1) yield await Promise.resolve(CHUNK);
    if (failure !== undefined) throw failure;
  }
  const output = withTail(source(), () => engine.isRunning());
  await output.next();
  async function pass(ms: number): Promise<void> {
    for (const endMs = nowMs + ms; nowMs < endMs;) {
      nowMs += 100;
      t.mock.timers.tick(100);
      await nextTurn();
    }
  }
  return { engine, output, pass };
}

for (const [how, isRunning] of Object.entries({
  'reports the exit': () => Promise.resolve(false),
  'stops responding': () => Promise.withResolvers<boolean>().promise,
  'has removed the container': () => Promise.reject(new Error('no such container')),
})) {
  test(`[ACC11] a stalled reader holds the output back until the engine ${how}`, async (t) => {
    const { engine, output, pass } = await stalled(t, 40);
    await pass(10_000);
    assert.equal(engine.sent, 1);
    engine.isRunning = isRunning;
    await pass(1000);
    assert.equal(engine.sent, 40);
    await pass(10_000);
    assert.equal((await Array.fromAsync(output)).length, 39);
  });
}

test('[ACC11] output that does not fit into memory after the exit ends with an error', async (t) => {
  const { engine, output, pass } = await stalled(t, 200);
  engine.isRunning = () => Promise.resolve(false);
  await pass(3000);
  assert.equal(engine.sent * CHUNK.length, 8 << 20);
  await assert.rejects(Array.fromAsync(output), /the end of the output may be missing/);
});

test("the connection's error follows the output before it", async (t) => {
  const { output, pass } = await stalled(t, 2, new Error('reset'));
  await pass(1000);
  assert.equal((await output.next()).value, CHUNK);
  await assert.rejects(output.next(), /reset/);
});
