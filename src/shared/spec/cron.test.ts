import assert from 'node:assert/strict';
import { test } from 'node:test';
import { timesOf } from './cron.ts';

const next = (schedule: string, after: string): string => {
  const ms = timesOf(schedule)(Date.parse(after));
  return ms === undefined ? 'never' : new Date(ms).toISOString().replace(':00.000Z', '');
};

test('the next time is computed in the time zone, also where clocks are put forward or back', () => {
  assert.equal(next('0 3 * * *', '2026-01-01T03:00:00Z'), '2026-01-02T03:00');
  assert.equal(next('0 3 * * *', '2026-01-01T02:59:59.999Z'), '2026-01-01T03:00');
  assert.equal(next(' */15  * * * mon-fri ', '2026-01-02T23:45:00Z'), '2026-01-05T00:00');
  assert.equal(next('@daily', '2026-01-01T03:00:00Z'), '2026-01-02T00:00');
  const berlin = 'CRON_TZ=Europe/Berlin 30 2 * * *';
  assert.equal(next(berlin, '2026-01-01T12:00:00Z'), '2026-01-02T01:30');
  assert.equal(
    next(berlin, '2026-03-28T12:00:00Z'),
    '2026-03-29T01:00',
    'half past two is left out',
  );
  assert.equal(
    next(berlin, '2026-10-24T12:00:00Z'),
    '2026-10-25T00:30',
    'it comes twice, and runs once',
  );
  assert.equal(next(berlin, '2026-10-25T00:30:00Z'), '2026-10-26T01:30');
});

test('what is wrong with a schedule is said', () => {
  for (const [schedule, message] of [
    ['0 3 * *', /has 5 fields, and this one 4; write minute, hour/],
    ['', /this one 0/],
    ['0 25 * * *', /Invalid value for hour: 25/],
    ['0 3 * * someday', /someday/],
    ['@reboot', /not supported/],
    ['0 0 31 2 *', /a time that never comes/],
    ['CRON_TZ=Mars/Base 0 3 * * *', /"Mars\/Base" is no time zone/],
    ['2026-12-24T10:00:00', /this one 1/],
  ] as const) {
    assert.throws(() => timesOf(schedule), { name: 'ScheduleError', message });
  }
});
