import assert from 'node:assert/strict';
import { test } from 'node:test';
import { COMPOSE_DEFAULTS, DEFAULTS_LABEL } from '../../../../shared/model/compose-defaults.ts';
import { CAUSE_WORDS, EXITED_WAITING_LABEL } from '../../../../shared/model/tasks/task-cause.ts';
import {
  RestartPolicyRestartCondition,
  TaskState,
  UpdateStatusUpdateState,
} from '../../../../shared/wire/gen/types.ts';
import { Fleet, imageOf } from './testing/fleet.ts';
import { replicated } from './testing/words.ts';

const { UPDATING, COMPLETED, ROLLBACK_COMPLETED } = UpdateStatusUpdateState;
const WAITING = { [EXITED_WAITING_LABEL]: 'true' };

/**
 * Returns a cluster in which an update's new tasks have kept exiting for 40 s, while another
 * service is starting. The leader changed halfway through.
 */
async function waitingUpdate(maxAttempts = 0): Promise<Fleet> {
  const fleet = new Fleet();
  const annotations = { labels: { [DEFAULTS_LABEL]: COMPOSE_DEFAULTS } };
  const restart = { condition: RestartPolicyRestartCondition.ANY, maxAttempts };
  const spec = { annotations, mode: replicated(1n), task: { restart } };
  void fleet.apply('old', spec);
  await fleet.pass(10_000);
  void fleet.apply('new', spec);
  await exitFor(fleet, 20, WAITING);
  fleet.begin();
  await exitFor(fleet, 20, WAITING);
  return fleet;
}

async function exitFor(
  fleet: Fleet,
  seconds: number,
  labels: Record<string, string>,
): Promise<void> {
  for (let second = 0; second < seconds; second += 1) {
    void fleet.store.update((tx) => {
      for (const row of tx.tasks.byService('web'))
        if (row.state === TaskState.RUNNING && imageOf(row) === 'new') {
          const task = row.toTask();
          const status = { ...task.status, state: TaskState.FAILED, err: CAUSE_WORDS.nonZeroExit };
          tx.tasks.update({ ...task, status, annotations: { ...task.annotations, labels } });
        }
    });
    await fleet.pass(1000);
  }
}

test('[MNG84] an update does not fail while its task keeps exiting because another service is still starting', async () => {
  const fleet = await waitingUpdate();
  assert.equal(fleet.service?.updateStatus?.state, UPDATING);
  await fleet.pass(20_000);
  assert.equal(fleet.service?.updateStatus?.state, COMPLETED);
  assert.equal(fleet.running('new'), 1);
});

test('[MNG84] an update fails if its task still exits after the service that it waited for has started, or if it uses up max_attempts', async () => {
  const crashing = await waitingUpdate();
  await exitFor(crashing, 30, {});
  for (const fleet of [crashing, await waitingUpdate(2)]) {
    assert.equal(fleet.service?.updateStatus?.state, ROLLBACK_COMPLETED);
    assert.equal(fleet.running('old'), 1);
  }
});
