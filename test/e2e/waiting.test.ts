/** A command that waits for a service, while the manager that it asks is killed and started again. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Managers } from '../support/managers.ts';
import { tryRun } from '../support/run.ts';
import { Undo } from '../support/undo.ts';
import { SKEIN } from '../support/skein-command.ts';

test('a wait goes on over a restart of the manager, and says so when none comes back', async () => {
  using undo = new Undo();
  const managers = new Managers(undo);
  await managers.start(1);
  await managers.addWorker('w1', { executor: 'simulated', env: {} });
  const { daemon, socketPath } = await managers.leader();
  const service = (...words: readonly string[]) =>
    tryRun(SKEIN, 'service', ...words, `--socket=${socketPath}`);

  async function createAndKill(name: string, timeout: string, prepareMs: number) {
    const slow = `--container-label=skein.sim.prepare-ms=${prepareMs}`;
    const flags = [`--socket=${socketPath}`, `--name=${name}`, `--timeout=${timeout}`, slow];
    const waiting = tryRun(SKEIN, 'service', 'create', ...flags, 'none');
    await managers.until('it prepares', async () =>
      (await service('ps', name)).stdout.includes('preparing'),
    );
    await daemon.kill();
    return { waiting };
  }

  const first = await createAndKill('web', '2m', 8000);
  daemon.start();
  const { code, stderr } = await first.waiting;
  assert.equal(code, 0, stderr);

  const given = await (await createAndKill('db', '10s', 600_000)).waiting;
  assert.equal(given.code, 1);
  assert.match(
    given.stderr,
    /the change is stored, but its progress is unknown: no manager has responded/,
  );
});
