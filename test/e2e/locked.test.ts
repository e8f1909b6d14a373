/** A manager that locks itself: it starts only with its key, and its disk tells nobody what it knows. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { type ManagerProcess, Managers } from '../support/managers.ts';
import { filesContaining } from '../support/files-containing.ts';
import { RUNS_LONG } from '../support/long.ts';
import { skeinCommand } from '../support/skein-command.ts';
import { Undo } from '../support/undo.ts';
import { until } from '../support/until.ts';

const TIMEOUT_MS = 60_000;
const SECRET = 'nobody is to read this';

const keyFile = ({ stateDir }: ManagerProcess): string =>
  readFileSync(`${stateDir}/certificates/swarm-node.key`, 'utf8');

async function untilLocked(manager: ManagerProcess): Promise<void> {
  await until('the key file is locked', TIMEOUT_MS, () =>
    /BEGIN ENCRYPTED(?!.*needs-rotation)/s.test(keyFile(manager)),
  );
}

/** Runs a command whose output is lost. Returns its exit code. */
function runUnseen({ socketPath }: ManagerProcess, ...words: string[]): number | null {
  const command = ['-c', '"$@" >/dev/full 2>&1', 'sh', ...skeinCommand(), ...words];
  return spawnSync('sh', command, { env: { ...process.env, SKEIN_SOCKET: socketPath } }).status;
}

async function restart(manager: ManagerProcess): Promise<void> {
  await manager.daemon.stop();
  manager.daemon.start();
  await until('it says that it is locked', TIMEOUT_MS, async () => {
    return /this manager is locked/.test((await manager.skein(['service', 'ls'])).stderr);
  });
  assert.match((await manager.skein(['problems'])).stderr, /this manager is locked/);
}

test('[CTL54] a locked manager starts with its key alone, and its key can be another', async () => {
  using undo = new Undo();
  const managers = new Managers(undo);
  await managers.start(1);
  const manager = managers.anyRunning();
  assert.equal((await manager.skein(['secret', 'create', 'one', '-'], SECRET)).code, 0);
  const dataKey = /^raft-dek: (.*)$/m.exec(keyFile(manager))?.[1] ?? assert.fail();
  assert.equal(runUnseen(manager, 'cluster', 'update', '--autolock', 'true'), 1);
  assert.match(
    (await manager.skein(['cluster', 'unlock-key'])).stderr,
    /no unlock key because autolock is disabled/,
  );

  const enabled = await manager.skein(['cluster', 'update', '--autolock', 'true']);
  await untilLocked(manager);
  assert.equal(runUnseen(manager, 'cluster', 'unlock-key', '--rotate'), 1);
  const { stdout: old } = await manager.skein(['cluster', 'unlock-key', '--quiet']);
  assert.match(old, /^SWMKEY-1-[A-Za-z0-9+/]{43}$/);
  assert.ok(enabled.stderr.includes(old), enabled.stderr);
  for (const words of [SECRET, dataKey, old.slice(9)])
    assert.deepEqual(filesContaining(manager.stateDir, words), []);

  await restart(manager);
  const before = keyFile(manager);
  const wrong = `SWMKEY-1-${Buffer.alloc(32).toString('base64').replace('=', '')}`;
  assert.match(
    (await manager.skein(['cluster', 'unlock'], wrong)).stderr,
    /cannot unlock this manager: invalid unlock key/,
  );
  assert.match(
    (await manager.skein(['cluster', 'unlock'], 'what')).stderr,
    /invalid unlock key: expected SWMKEY/,
  );
  assert.equal(keyFile(manager), before);
  assert.equal((await manager.skein(['cluster', 'unlock'], `${old}\n`)).code, 0);
  const names = await until('it serves', TIMEOUT_MS, async () => {
    const { code, stdout } = await manager.skein(['secret', 'ls', '--format={{.Name}}']);
    return code === 0 && stdout;
  });
  assert.equal(names, 'one');
  if (!RUNS_LONG) return;

  const rotate = ['cluster', 'unlock-key', '--rotate', '--quiet'];
  const { stdout: next } = await manager.skein(rotate);
  assert.notEqual(next, old);
  await until('the file has another lock', TIMEOUT_MS, () => keyFile(manager) !== before);
  await untilLocked(manager);
  await restart(manager);
  assert.match(
    (await manager.skein(['cluster', 'unlock'], old)).stderr,
    /cannot unlock this manager: invalid unlock key/,
  );
  assert.equal((await manager.skein(['cluster', 'unlock'], next)).code, 0);
  await until('it can be opened for good', TIMEOUT_MS, async () => {
    return (await manager.skein(['cluster', 'update', '--autolock', 'false'])).code === 0;
  });
  await until('it is', TIMEOUT_MS, () => /BEGIN PRIVATE KEY/.test(keyFile(manager)));
  await manager.daemon.stop();
  manager.daemon.start();
  await until('it starts by itself', TIMEOUT_MS, async () => {
    return (await manager.skein(['service', 'ls'])).code === 0;
  });

  const [program, ...args] = [...skeinCommand(), 'cluster', 'update', '--autolock', 'true'];
  const env = { ...process.env, SKEIN_SOCKET: manager.socketPath };
  const { stdout } = spawnSync(program, args, { env, stdio: ['ignore', 'pipe', 'ignore'] });
  assert.match(String(stdout), /^Warning: the new unlock key goes to \/dev\/null/);
});
