import assert from 'node:assert/strict';
import { test } from 'node:test';
import { GoneTasks } from './gone-tasks.ts';
import type { PlannedTask } from './virtual-ip-plan.ts';

const ADDRESS = '10.0.0.5';
const TASK: PlannedTask = {
  taskId: 'api',
  virtualIp: undefined,
  isHealthy: true,
  isSilent: false,
  isAbandoned: false,
  isLocal: false,
  isServiceUp: true,
  isAnswering: true,
};

function resetsAfter(tasks: ReadonlyMap<string, PlannedTask>) {
  const gone = new GoneTasks(new Map([[ADDRESS, TASK]]));
  gone.update({ tasks, virtualIps: new Map() }, 0);
  const departures = gone.take(0) ?? assert.fail('the task has not gone');
  const socket = { remoteAddress: ADDRESS, synRetryMs: undefined };
  const isReset = (isAccepted: boolean): boolean =>
    gone.isStale({ ...socket, isAccepted }, departures, () => undefined);
  return { toTask: isReset(false), fromTask: isReset(true) };
}

test('[VIP34] an abandoned task keeps the connections that it has opened, unlike a removed one', () => {
  const abandoned = new Map([[ADDRESS, { ...TASK, isHealthy: false, isAbandoned: true }]]);
  assert.deepEqual(resetsAfter(abandoned), { toTask: true, fromTask: false });
  assert.deepEqual(resetsAfter(new Map()), { toTask: true, fromTask: true });
});
