import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLog } from '../../log.ts';
import { startAll, type Component } from './components.ts';

const GOES_ON = new AbortController().signal;

const stage = (log: string[], name: string, fails = false): Component => ({
  name,
  start() {
    if (fails) throw new Error(`${name} fails`);
    log.push(`+${name}`);
  },
  async stop() {
    log.push(`-${name}`);
  },
});

test('[MGR1] components start in order, and stop in reverse order', async () => {
  const log: string[] = [];
  {
    await using all = await startAll([stage(log, 'a'), stage(log, 'b')], GOES_ON, silentLog);
    assert.ok(all);
  }
  assert.deepEqual(log, ['+a', '+b', '-b', '-a']);
});

test('[MGR1] a component that fails to start stops the components before it', async () => {
  const log: string[] = [];
  await assert.rejects(
    startAll([stage(log, 'a'), stage(log, 'b', true), stage(log, 'c')], GOES_ON, silentLog),
    /b fails/,
  );
  assert.deepEqual(log, ['+a', '-a']);
});

test('[MGR1] an aborted start-up starts no further component, and stops the started ones', async () => {
  const log: string[] = [];
  const over = new AbortController();
  const ends: Component = { ...stage(log, 'b'), start: () => over.abort(new Error('over')) };
  await assert.rejects(
    startAll([stage(log, 'a'), ends, stage(log, 'c')], over.signal, silentLog),
    /over/,
  );
  assert.deepEqual(log.splice(0), ['+a', '-b', '-a']);
  const late = new AbortController();
  const last: Component = { ...stage(log, 'b'), start: () => late.abort(new Error('late')) };
  await assert.rejects(startAll([stage(log, 'a'), last], late.signal, silentLog), /late/);
  assert.deepEqual(log, ['+a', '-b', '-a']);
});

test('[NODE42] a slow stop logs the component that it waits for', async (t) => {
  t.mock.timers.enable({ apis: ['setInterval'] });
  const warned: object[] = [];
  const log = { ...silentLog, warn: (fields: object) => void warned.push(fields) };
  const slow = { name: 'slow', stop: () => t.mock.timers.tick(10_000) };
  const all = await startAll([{ name: 'a' }, slow, { name: 'b' }], GOES_ON, log);
  await all[Symbol.asyncDispose]();
  t.mock.timers.tick(60_000);
  assert.deepEqual(warned, [{ component: 'slow' }]);
});
