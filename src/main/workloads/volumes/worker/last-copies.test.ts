import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { StopReason } from '../../../../shared/model/nodes/node-status.ts';
import { LastCopy } from '../../../../shared/wire/gen/volume_jobs.ts';
import { type Log, silentLog } from '../../../log.ts';
import { makeLastCopies } from './last-copies.ts';

/** The warnings of a stop during which the leader gives these responses, and then fails. */
async function warningsOf(reason: StopReason, responses: Partial<LastCopy>[], waitMs = 60_000) {
  const warnings: string[] = [];
  const log: Log = { ...silentLog, warn: (_, message) => void warnings.push(message) };
  const HurryCopies = async () => ({
    volumes: [LastCopy.create({ loss: 'LOSS', ...(responses.shift() ?? assert.fail()) })],
  });
  await makeLastCopies({ HurryCopies }, reason, log, waitMs);
  return warnings.join('\n');
}

test('[LEASE16] a stop waits for its last copy, and warns of no loss while its tasks keep running', async () => {
  assert.equal(await warningsOf('restart', [{ isPending: true }, { isDone: true }]), '');
  assert.equal(await warningsOf('hostShutdown', [{ isDone: true }]), '');
  assert.match(await warningsOf('restart', [{ error: 'no space' }]), /: no space$/);
});

test('[LEASE16] a stop continues with a warning if the copy is late or fails, or no leader responds', async () => {
  assert.match(await warningsOf('hostShutdown', [{ isPending: true }], 0), /not finished.* LOSS$/);
  assert.match(await warningsOf('hostShutdown', [{ error: 'no space' }]), /: no space.* LOSS$/);
  assert.match(await warningsOf('hostShutdown', [{ error: 'no space', loss: '' }]), /: no space$/);
  assert.match(await warningsOf('restart', []), /^cannot ask the leader .* would lose all writes/);
});
