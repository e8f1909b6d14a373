/** Scripts that each show a fault which Skein had, where this machine has them: all end with 0, "right". */
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { whyNoEngine } from '../support/dockerd.ts';
import { tryRun } from '../support/run.ts';

const FOLDER = join(import.meta.dirname, '../../../shared/faults');
const ON_SIMULATED_WORKERS = [
  'leave-moves-tasks.sh',
  'publish-rm.sh',
  'rollback-exit-code.sh',
  'secret-two-targets.sh',
  'start-first-ends.sh',
  'start-first-global.sh',
  'update-revives-ended.sh',
];

async function assertRight(script: string, ...variables: readonly string[]): Promise<void> {
  const { code, stdout, stderr } = await tryRun('env', ...variables, 'bash', join(FOLDER, script));
  assert.equal(code, 0, stdout + stderr);
}

describe(
  'known faults',
  { skip: !existsSync(FOLDER) && 'their scripts are not on this machine' },
  () => {
    for (const script of ON_SIMULATED_WORKERS) test(script, () => assertRight(script));

    for (const writes of [0, 900]) {
      test(`takeover.sh after ${writes} writes`, { skip: whyNoEngine() ?? false }, () =>
        assertRight('takeover.sh', `WRITES=${writes}`),
      );
    }
  },
);
