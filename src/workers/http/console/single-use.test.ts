import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isKeptAlive } from '../keep-alive.ts';
import { SingleUse } from './single-use.ts';

test('[HTTP41] a value keeps the thread alive until it is taken, replaced or expired', (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  const values = new SingleUse<string>(1000, 1);
  values.add('owner', 'replaced');
  const key = values.add('owner', 'taken');
  assert.ok(isKeptAlive());
  assert.equal(values.take(key), 'taken');
  assert.ok(!isKeptAlive());
  values.add('owner', 'expired');
  t.mock.timers.tick(999);
  assert.ok(isKeptAlive());
  t.mock.timers.tick(1);
  assert.ok(!isKeptAlive());
});
