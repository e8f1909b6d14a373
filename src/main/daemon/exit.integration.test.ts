import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { open } from 'node:fs/promises';
import { test } from 'node:test';

function run(file: string, code: string, stderr: number | 'inherit' = 'inherit') {
  const script = `import * as it from '${import.meta.resolve(file)}'; ${code}`;
  return spawnSync(process.execPath, ['--input-type=module', '-e', script], {
    timeout: 60_000,
    stdio: ['ignore', 'ignore', stderr],
  });
}

test('[NODE42] a daemon ends although handles are open, or its stop hangs', () => {
  const busy = 'setInterval(() => {}, 1000);';
  for (const [code, signal] of ['SIGTERM', 'SIGKILL'].entries()) {
    const ended = run(
      './exit.ts',
      `${busy} it.endIfLingering(1, { warn() {} }); process.exitCode = ${code}`,
    );
    assert.deepEqual([ended.signal, ended.error], [signal, undefined]);
  }
  assert.equal(run('./exit.ts', `${busy} it.killAfter(1, { error() {} })`).signal, 'SIGKILL');
});

test('[NODE40] a daemon log on a full disk does not end the process', async () => {
  await using full = await open('/dev/full', 'w');
  const code = "const log = it.daemonLog('info'); log.info('one'); log.fatal('two')";
  assert.equal(run('./daemon-log.ts', code, full.fd).status, 0);
});
