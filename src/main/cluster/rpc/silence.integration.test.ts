import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { test } from 'node:test';

const skip =
  spawnSync('unshare', ['--net', 'nft', 'list', 'tables']).status !== 0 && 'needs root and nft';

test(
  '[SIL1] [SIL2] [SIL3] [SIL5] [AGT17] raft, streams, dials and agents recover from dropped packets',
  { skip },
  () => {
    const program = join(import.meta.dirname, 'testing/dropped-packets.ts');
    const { status, stderr, error } = spawnSync('unshare', ['--net', process.execPath, program], {
      timeout: 55_000,
      encoding: 'utf8',
    });
    assert.ifError(error);
    // The program has the assertions, because they need a network namespace of their own.
    assert.equal(status, 0, stderr);
  },
);
