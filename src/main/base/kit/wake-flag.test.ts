import assert from 'node:assert/strict';
import { test } from 'node:test';
import { WakeFlag } from './wake-flag.ts';

const never = new AbortController().signal;

test('many sets are one wake-up', async () => {
  const flag = new WakeFlag();
  flag.set();
  flag.set();
  await flag.next(never);
  let woken = false;
  const next = (async (): Promise<void> => {
    await flag.next(never);
    woken = true;
  })();
  await new Promise((resolve) => void setImmediate(resolve));
  assert.equal(woken, false);
  flag.set();
  await next;
  assert.equal(woken, true);
});

test('a failure ends the wait and every later one', async () => {
  const flag = new WakeFlag();
  const next = flag.next(never);
  flag.fail(new Error('over'));
  flag.fail(new Error('too late'));
  await assert.rejects(next, /over/);
  flag.set();
  await assert.rejects(flag.next(never), /over/);
});

test('an aborted signal ends the wait', async () => {
  const controller = new AbortController();
  const flag = new WakeFlag();
  const next = flag.next(controller.signal);
  controller.abort(new Error('gone'));
  await assert.rejects(next, /gone/);
});
