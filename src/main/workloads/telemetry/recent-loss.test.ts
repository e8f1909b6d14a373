import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RecentLoss } from './recent-loss.ts';

test('[PRB31] a node reports lost lines from the first loss until a minute after the last', (t) => {
  t.mock.timers.enable({ apis: ['setTimeout', 'Date'], now: 7 });
  const loss = new RecentLoss();
  for (const cause of ['first', 'second']) {
    loss.note({ serviceName: 'web', cause });
    t.mock.timers.tick(59_000);
    assert.deepEqual(loss.current, { serviceName: 'web', cause, sinceMs: 7 });
  }
  t.mock.timers.tick(1000);
  assert.equal(loss.current, undefined);
});
