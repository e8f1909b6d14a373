import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Overload } from './overload.ts';

test('[EDG21] an overload is logged once, and ends a minute after the last closed connection', (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  const [warn, onChange] = [t.mock.fn(), t.mock.fn()];
  const overload = new Overload({ warn }, onChange);
  for (const count of [2, 3]) {
    overload.add('proxy', { t: 'shed', count, caller: '192.0.2.1', budgetBytes: 64 << 20 });
    t.mock.timers.tick(59_000);
    assert.match(overload.reason, /HTTP proxy .* 64 MiB .* from 192\.0\.2\.1$/);
  }
  t.mock.timers.tick(1000);
  assert.deepEqual([overload.reason, overload.counts], ['', { proxy: 5, ports: 0 }]);
  assert.deepEqual([warn.mock.callCount(), onChange.mock.callCount()], [1, 2]);
});
