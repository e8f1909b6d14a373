import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdir, mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { silentLog } from '../../log.ts';
import { lockStateDir, StateInUseError } from './state-lock.ts';

const MODULE = new URL('state-lock.ts', import.meta.url).href;

test("[NODE18] one process at a time locks a state directory, however long its path, and a dead process's lock is ignored", async () => {
  const root = await mkdtemp(join(tmpdir(), 'skein-lock-'));
  const stateDir = join(root, 'd'.repeat(120));
  try {
    await mkdir(stateDir);
    const dies = `
      const { lockStateDir } = await import('${MODULE}');
      await lockStateDir(${JSON.stringify(stateDir)}, console);
      process.kill(process.pid, 'SIGKILL');`;
    const { signal } = spawnSync(process.execPath, ['--input-type=module', '-e', dies]);
    assert.equal(signal, 'SIGKILL');
    assert.equal((await readdir(stateDir)).length, 1);
    let held: AsyncDisposable | undefined;
    for (let round = 0; round < 20; round += 1) {
      await held?.[Symbol.asyncDispose]();
      const starts = Array.from({ length: 8 }, () => lockStateDir(stateDir, silentLog));
      const settled = await Promise.allSettled(starts);
      const all = settled.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : []));
      assert.equal(all.length, 1);
      [held] = all;
      const refused = settled.flatMap((one) => (one.status === 'rejected' ? [one.reason] : []));
      assert.ok(refused.every((reason) => reason instanceof StateInUseError));
    }
    await assert.rejects(
      lockStateDir(stateDir, silentLog),
      new RegExp(`is in use by process ${process.pid}; stop that process first`),
    );
    await held?.[Symbol.asyncDispose]();
    assert.deepEqual(await readdir(stateDir), []);
    await using _ = await lockStateDir(stateDir, silentLog);
  } finally {
    await rm(root, { recursive: true });
  }
});
