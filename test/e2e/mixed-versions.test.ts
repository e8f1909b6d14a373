/** Real managers of earlier versions beside this one: what they would ignore is refused, and nothing else. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Code } from '../../src/shared/rpc/errors.ts';
import { SCHEDULE_LABEL } from '../../src/shared/model/services/schedule.ts';
import { MODE_LABEL } from '../../src/shared/model/data/volumes.ts';
import { MountType } from '../../src/shared/wire/gen/types.ts';
import { type ManagerProcess, Managers } from '../support/managers.ts';
import { oldVersion } from '../support/old-version.ts';
import { Undo } from '../support/undo.ts';

const YEARLY = '0 3 29 2 *';

/** These call the API directly, so only a manager can refuse them. */
const createJob = ({ control }: ManagerProcess, name: string): Promise<unknown> =>
  control.CreateService({
    spec: {
      annotations: { name, labels: { [SCHEDULE_LABEL]: YEARLY } },
      task: { runtime: { case: 'container', value: { image: 'none' } } },
      mode: { case: 'replicatedJob', value: { maxConcurrent: 1n, totalCompletions: 1n } },
    },
  });

function createPinned({ control }: ManagerProcess): Promise<unknown> {
  const volumeOptions = { labels: { [MODE_LABEL]: 'pinned' } };
  const mounts = [{ type: MountType.VOLUME, source: 'data', target: '/data', volumeOptions }];
  return control.CreateService({
    spec: {
      annotations: { name: 'db' },
      task: { runtime: { case: 'container', value: { image: 'none', mounts } } },
      mode: { case: 'replicated', value: { replicas: 1n } },
    },
  });
}

const refusal = (message: RegExp) => ({ code: Code.FAILED_PRECONDITION, message });

async function upgrade(managers: Managers, old: ManagerProcess): Promise<ManagerProcess> {
  await old.daemon.stop();
  const upgraded = managers.upgraded(old);
  upgraded.daemon.start();
  await managers.until(`${old.name} has a leader`, () => upgraded.control.ListNodes({}));
  return upgraded;
}

for (const [version, hasSchedules] of [
  ['7f7a76c', false],
  ['44ea6b0', true],
] as const) {
  test(`[OPS8] [OPS9] settings during an upgrade from ${version}`, async (t) => {
    using undo = new Undo();
    const entry = oldVersion(version, undo);
    if (entry === undefined) return t.skip('this checkout does not have that commit');
    const managers = new Managers(undo, { entry });
    await managers.start(3);
    const leader = await managers.leader();
    const [first = assert.fail(), old = assert.fail()] = managers.all.filter(
      (each) => each !== leader,
    );
    const current = await upgrade(managers, first);

    const oldLeader = new RegExp(`the leader, ${leader.name}, runs an older version`);
    await assert.rejects(createPinned(current), refusal(oldLeader));
    if (hasSchedules) await createJob(current, 'relayed');
    else await assert.rejects(createJob(current, 'relayed'), refusal(oldLeader));
    const words = ['service', 'create', '--detach', '--name=typed', `--schedule=${YEARLY}`, 'none'];
    const typed = await old.skein(words);
    assert.equal(typed.code, hasSchedules ? 0 : 1, typed.stderr);
    assert.equal(
      /cannot use scheduled jobs: .*upgrade all managers/.test(typed.stderr),
      !hasSchedules,
    );

    await upgrade(managers, leader);
    await managers.until('the remaining old manager blocks the setting', async () => {
      await assert.rejects(
        createPinned(current),
        refusal(new RegExp(`${old.name},? runs an older`)),
      );
      return true;
    });
    await upgrade(managers, old);
    await managers.until('the setting is accepted', () => createPinned(current));
  });
}
