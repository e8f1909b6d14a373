/** The backoff and the cost of captures, on a clock of the test's. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { durationMs } from '../../../shared/model/time.ts';
import { CaptureHistory } from './capture-history.ts';

const [MINUTE, HOUR] = [60_000, 3_600_000];

function setUp() {
  const clock = { nowMs: 0 };
  return { clock, history: new CaptureHistory(() => clock.nowMs) };
}

test('[VND14] the delay after failed captures doubles up to an hour, and starts again after a success', () => {
  const { clock, history } = setUp();
  const volumes = [{ name: 'data', recordId: 'rec', epoch: 1 }];
  const attempt = { purpose: 'copy', volumes, maxPauseMs: 10_000 } as const;
  for (const minutes of [0.5, 1, 2, 4, 8, 16, 32, 60, 60]) {
    const message = history.failed(attempt, 'too long');
    clock.nowMs += minutes * MINUTE - 1;
    assert.throws(() => history.requireDue(attempt), { message });
    history.requireDue({ ...attempt, maxPauseMs: 20_000 });
    clock.nowMs += 1;
    history.requireDue(attempt);
  }
  history.succeeded(attempt);
  assert.equal(history.failed(attempt, 'too long'), 'too long. Attempts are at least 30s apart');
});

test('[VND15] copies report their rate without the first, and their median pause', () => {
  const { clock, history } = setUp();
  history.add('rec', 'copy', { pausedMs: 100, bytes: 1e9 });
  assert.equal(history.costOf('rec', 'copy'), undefined);
  for (const pausedMs of [300, 9000, 200, 400]) {
    clock.nowMs += MINUTE;
    history.add('rec', 'copy', { pausedMs, bytes: 1000 });
  }
  const cost = history.costOf('rec', 'copy');
  assert.deepEqual([durationMs(cost?.pause), cost?.dailyBytes], [300, 1_440_000]);
});

test('[VND15] two copies in quick succession are not extrapolated to a day', () => {
  const { clock, history } = setUp();
  history.add('rec', 'copy', { pausedMs: 100, bytes: 5000 });
  clock.nowMs += 1000;
  history.add('rec', 'copy', { pausedMs: 100, bytes: 1000 });
  assert.equal(history.costOf('rec', 'copy')?.dailyBytes, 1000);
});

test('[VND15] backups after the first are added up for a day, and then report their rate', () => {
  const { clock, history } = setUp();
  const daily = [0, 1, 23, 24, 168].map((hours) => {
    clock.nowMs += hours * HOUR;
    history.add('rec', 'backup', { pausedMs: 1, bytes: 7000 });
    return history.costOf('rec', 'backup')?.dailyBytes;
  });
  assert.deepEqual(daily.toSpliced(2, 1), [0, 7000, 7000, 1000]);
});
