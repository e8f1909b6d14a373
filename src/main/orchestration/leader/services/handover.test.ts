import assert from 'node:assert/strict';
import { test } from 'node:test';
import { taskCause } from '../../../../shared/model/tasks/task-cause.ts';
import { stallOf } from '../../../../shared/model/services/update-stall.ts';
import { TaskState, UpdateStatusUpdateState } from '../../../../shared/wire/gen/types.ts';
import { Fleet, imageOf } from './testing/fleet.ts';
import { global, replicated } from './testing/words.ts';

const { COMPLETED, PAUSED } = UpdateStatusUpdateState;
const MODES = [replicated(1n), global];

const rowsOf = (fleet: Fleet, image: string) =>
  fleet.store.head((view) => view.tasks.byService('web').filter((row) => imageOf(row) === image));

async function runningOnOneNode(mode: (typeof MODES)[number]): Promise<Fleet> {
  const fleet = new Fleet(1n, 1);
  void fleet.apply('a', { mode });
  await fleet.pass(10_000);
  return fleet;
}

test('[SVC80] an image that cannot be pulled fails the update while the old task runs', async () => {
  for (const mode of MODES) {
    const fleet = await runningOnOneNode(mode);
    void fleet.apply('reject', { mode });
    await fleet.pass(120_000);
    assert.equal(fleet.service?.updateStatus?.state, PAUSED, fleet.print());
    assert.equal(fleet.running('a'), 1, fleet.print());
  }
});

test('[SVC80] the old task keeps running during a long pull, and then gets its full time to stop', async () => {
  for (const mode of MODES) {
    const fleet = await runningOnOneNode(mode);
    fleet.prepares = false;
    void fleet.apply('b', { mode });
    await fleet.pass(120_000);
    fleet.begin();
    await fleet.pass(120_000);
    assert.equal(fleet.running('a'), 1, fleet.print());
    fleet.prepares = true;
    fleet.stops = false;
    fleet.wake();
    await fleet.pass(65_000);
    assert.equal(rowsOf(fleet, 'a')[0]?.desiredState, TaskState.SHUTDOWN, fleet.print());
    assert.equal(fleet.running('b'), 0, fleet.print());
    await fleet.pass(20_000);
    assert.equal(fleet.running('b'), 1, fleet.print());
  }
});

test("[SVC81] if the new task needs the old task's capacity, the old task's node pulls the new image before the old task stops", async () => {
  for (const mode of MODES) {
    const fleet = await runningOnOneNode(mode);
    const pulls: PromiseWithResolvers<string>[] = [];
    fleet.roomPerNode = 1;
    fleet.puller = {
      canPull: () => true,
      pull: () => {
        const pull = Promise.withResolvers<string>();
        pulls.push(pull);
        return pull.promise;
      },
    };
    fleet.begin();
    void fleet.apply('typo', { mode });
    await fleet.pass(1000);
    pulls.shift()?.resolve('manifest unknown');
    await fleet.pass(120_000);
    assert.equal(fleet.service?.updateStatus?.state, PAUSED, fleet.print());
    assert.deepEqual(rowsOf(fleet, 'typo').map(taskCause), ['image-unavailable']);

    void fleet.apply('b', { mode });
    await fleet.pass(300_000);
    assert.equal(fleet.running('a'), 1, fleet.print());
    assert.equal(stallOf(fleet.service?.updateStatus), undefined);
    assert.equal(pulls.length, 1);
    pulls.shift()?.resolve('');
    await fleet.pass(10_000);
    assert.equal(fleet.service?.updateStatus?.state, COMPLETED, fleet.print());
    assert.equal(fleet.running('b'), 1);
  }
});

test('[SVC81] a node that cannot pull in advance does not block the update', async () => {
  const mode = replicated(1n);
  const fleet = await runningOnOneNode(mode);
  fleet.roomPerNode = 1;
  void fleet.apply('b', { mode });
  await fleet.pass(8000);
  assert.equal(fleet.service?.updateStatus?.state, COMPLETED, fleet.print());
});
