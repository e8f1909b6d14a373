/** When early checks run, in virtual time. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { virtualTime } from '../../../../../test/support/virtual-time.ts';
import { untilEarlySuccess } from './early-check.ts';

type Container = { readonly listensAtMs: number; readonly passesAtMs: number };

/** The container's age at each check. */
async function checkTimes(t: TestContext, container: Container): Promise<number[]> {
  const pass = virtualTime(t);
  const startedAtMs = Date.now();
  const ageMs = (): number => Date.now() - startedAtMs;
  const times: number[] = [];
  const check = {
    startTimeoutMs: 300_000,
    ageMs,
    intervalMs: () => 30_000,
    listens: async () => ageMs() >= container.listensAtMs,
    passes: async () => (times.push(ageMs()), ageMs() >= container.passesAtMs),
  };
  await Promise.all([untilEarlySuccess(check, t.signal), pass(10_000)]);
  return times;
}

test('[DOC121] a container is checked as soon as it listens, and not before', async (t) => {
  assert.deepEqual(await checkTimes(t, { listensAtMs: 450, passesAtMs: 0 }), [500]);
});

test('[DOC121] a failed check is repeated soon, and then once a second', async (t) => {
  assert.deepEqual(
    await checkTimes(t, { listensAtMs: 0, passesAtMs: 3000 }),
    [100, 200, 400, 800, 1600, 2600, 3600],
  );
});

test('[DOC121] no check begins after the checks have ended', async () => {
  const ended = new AbortController();
  const check = {
    startTimeoutMs: 300_000,
    ageMs: () => 0,
    intervalMs: () => 30_000,
    listens: async () => (ended.abort(), true),
    passes: () => assert.fail('it was checked'),
  };
  await assert.rejects(untilEarlySuccess(check, ended.signal), { name: 'AbortError' });
});
