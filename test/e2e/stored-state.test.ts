/** The state directories and backups that older versions wrote (test/fixtures/state) open in this one. */
import assert from 'node:assert/strict';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { NodeStatusState, TaskState } from '../../src/shared/wire/gen/types.ts';
import { freePort } from '../support/cluster.ts';
import { ManagerProcess, Managers } from '../support/managers.ts';
import { run } from '../support/run.ts';
import { skeinCommand } from '../support/skein-command.ts';
import { contentsOf, FILES, FIXTURES, PAYLOAD } from '../support/stored-state.ts';
import { removeTraces } from '../support/traces.ts';
import { Undo } from '../support/undo.ts';

const NO_FIXED_PORTS = ['--listen-mesh=127.0.0.1:0', '--publish-addr=none'];

/** A new worker joins with the stored token, and a task on it reads the stored secret and config. */
async function assertUsable(managers: Managers, undo: Undo): Promise<void> {
  const manager = managers.anyRunning();
  const { daemon } = await managers.addWorker('new', { executor: 'process', env: {} });
  const { id } = await managers.nodeIs('new', NodeStatusState.READY);
  undo.add('remove what the worker keeps elsewhere', () => removeTraces(id));
  const { code, stderr } = await manager.skein([
    ...'service create --detach --name=reader --secret=key --config=site'.split(' '),
    ...'--restart-condition=none --constraint=node.hostname==new none sh -c'.split(' '),
    `grep -q '${PAYLOAD}' $SKEIN_SECRETS_DIR/key && grep -q '${PAYLOAD}' $SKEIN_CONFIGS_DIR/site`,
  ]);
  assert.equal(code, 0, stderr);
  const { status } = await managers.until('the new task has ended', async () => {
    const { tasks } = await manager.control.ListTasks({ filters: { nodeIds: [id] } });
    return tasks.find((task) => task.status.state > TaskState.RUNNING);
  });
  assert.equal(status.state, TaskState.COMPLETE, status.err);
  await daemon.stop();
}

/** A node that cannot read one of its caches warns, with the file's path, and continues without it. */
const warningsAboutFiles = ({ place, name, stateDir }: ManagerProcess): readonly string[] =>
  readFileSync(join(place.directory, `${name}.log`), 'utf8')
    .split('\n')
    .filter((line) => /"level":[456]0/.test(line) && line.includes(stateDir));

const names = readdirSync(FIXTURES).filter((name) => existsSync(join(FIXTURES, name, FILES.state)));
assert.ok(names.length >= 4, 'the fixtures were not found');

for (const name of names) {
  describe(name, () => {
    const folder = join(FIXTURES, name);
    const expected: unknown = JSON.parse(readFileSync(join(folder, FILES.contents), 'utf8'));

    test('a manager and a worker start from their state directories, and keep their tasks', async () => {
      using undo = new Undo();
      const managers = new Managers(undo, { flags: NO_FIXED_PORTS });
      const manager = await managers.alone('manager', async (stateDir) => {
        run('tar', '-xmzf', join(folder, FILES.state), '-C', join(stateDir, '..'));
      });
      manager.daemon.start();
      await managers.leader();
      const worker = new ManagerProcess(undo, {
        ...manager.place,
        name: 'worker',
        address: `127.0.0.1:${await freePort()}`,
        flags: [...NO_FIXED_PORTS, `--join-addr=${manager.address}`],
        worker: { executor: 'simulated', env: {} },
      });
      worker.daemon.start();
      assert.ok(await worker.daemon.description('node is ready', 90_000), worker.daemon.tail());
      await managers.nodeIs('worker', NodeStatusState.READY);

      assert.deepEqual(await contentsOf(manager), expected);
      await assertUsable(managers, undo);
      assert.deepEqual([manager, worker].flatMap(warningsAboutFiles), []);
    });

    test('the backup is restored', async () => {
      using undo = new Undo();
      const managers = new Managers(undo, { flags: NO_FIXED_PORTS });
      const backup = join(folder, FILES.backup);
      const manager = await managers.alone('restored', async (stateDir) => {
        run(...skeinCommand(), 'cluster', 'restore', backup, '--state-dir', stateDir);
      });
      manager.daemon.start();
      await managers.leader();
      assert.deepEqual(await contentsOf(manager), expected);
      await assertUsable(managers, undo);
    });
  });
}
