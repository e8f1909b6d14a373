import assert from 'node:assert/strict';
import { test } from 'node:test';
import { sshAddress } from './address.ts';
import { noteFailedLogin, recentFailure } from './failed-logins.ts';
import { SSH_FAILED } from './failures.ts';

test('[SSH10] a caller that polls a refusing host opens at most four connections in 30 seconds', (t) => {
  let nowMs = 0;
  t.mock.method(performance, 'now', () => nowMs);
  const connections = (host: string, stderr: string): number => {
    const address = sshAddress(`ssh://${host}`);
    let count = 0;
    for (nowMs = 0; nowMs < 30_000; nowMs += 1000) {
      if (recentFailure(address) !== undefined) continue;
      count += 1;
      noteFailedLogin(address, { code: SSH_FAILED, stderr });
    }
    return count;
  };
  assert.equal(connections('booting.invalid', 'Connection refused'), 4);
  assert.equal(connections('off.invalid', 'Connection timed out'), 30);
});
