import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtempDisposable, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { silentLog } from '../../log.ts';
import { lockStateDir } from '../../runtime/node/state-lock.ts';
import { factsIn, findDaemonScript } from './facts.ts';

test('set-up finds a daemon by its lock, and ignores the lock of a dead one', async () => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'skein-facts-'));
  const script = findDaemonScript(directory.path);
  const hasDaemon = () => factsIn(String(execFileSync('sh', ['-c', script]))).hasDaemon;
  assert.equal(hasDaemon(), false);
  await writeFile(join(directory.path, 'lock-0123456789ab'), '');
  assert.equal(hasDaemon(), false);
  await using _ = await lockStateDir(directory.path, silentLog);
  assert.equal(hasDaemon(), true);
});
