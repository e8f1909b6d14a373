/** Two lanes in one real thread. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { until } from '../../../../test/support/until.ts';
import type { EchoData, FromEcho, ToEcho } from './testing/echo-entry.ts';
import { ThreadPool } from './thread-pool.ts';
import { SharedThread } from './thread.ts';

const WAIT_MS = 60_000;

function echo(thread: SharedThread) {
  const values: unknown[] = [];
  const warnings: object[] = [];
  const pool = new ThreadPool<ToEcho, FromEcho>({
    name: 'echo',
    entry: new URL('./testing/echo-entry.ts', import.meta.url),
    threads: 1,
    data: { mode: 'blocking' } satisfies EchoData,
    resourceLimits: { maxOldGenerationSizeMb: 32 },
    shared: () => thread,
    log: { info: () => undefined, warn: (fields) => warnings.push(fields) },
    onStart: (lane, { generation }) => lane.send({ kind: 'echo', value: `start ${generation}` }),
    onMessages: (messages) => void values.push(...messages.map(({ value }) => value)),
  });
  return {
    pool,
    values,
    warnings,
    send: (message: ToEcho) => pool.lane(0)?.send(message),
    received: (value: unknown) => until(String(value), WAIT_MS, () => values.includes(value)),
    [Symbol.asyncDispose]: () => pool.stop(),
  };
}

test('two lanes share a thread', async (t) => {
  const thread = new SharedThread();
  await using first = echo(thread);
  await using second = echo(thread);
  await Promise.all([first.pool.start(), second.pool.start()]);

  await t.test('a lane that waits for its deadline does not delay the other', async () => {
    first.send({ kind: 'tick', afterMs: 3_600_000 });
    second.send({ kind: 'tick', afterMs: 5 });
    first.send({ kind: 'burst', count: 100, lengthBytes: 50_000 });
    await second.received('tick');
    await until('the burst has arrived', WAIT_MS, () => first.values.length === 101);
  });

  await t.test('[LEAD20] an exception or a full heap restarts both lanes', async () => {
    second.send({ kind: 'crash' });
    await Promise.all([first.received('start 2'), second.received('start 2')]);
    first.send({ kind: 'exhaust' });
    await Promise.all([first.received('start 3'), second.received('start 3')]);
    for (const { warnings, pool } of [first, second]) {
      assert.match(JSON.stringify(warnings), /crashed as told.*memory/);
      assert.equal(pool.stats()[0]?.restarts, 2);
    }
  });

  await t.test('a lane continues when the other has stopped', async () => {
    await first.pool.stop();
    second.send({ kind: 'echo', value: 'alone' });
    await second.received('alone');
    assert.equal(second.pool.stats()[0]?.generation, 3);
  });
});
