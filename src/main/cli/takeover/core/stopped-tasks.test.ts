import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Service, Task } from '../../../../shared/wire/gen/objects.ts';
import { TaskState, UpdateStatusUpdateState } from '../../../../shared/wire/gen/types.ts';
import { stoppedTasks } from './stopped-tasks.ts';

const { RUNNING, SHUTDOWN, REJECTED, FAILED, COMPLETE, REMOVE } = TaskState;

const service = (index: number, replicas = 1n): Service =>
  Service.create({
    id: 'db',
    specVersion: { index },
    spec: { mode: { case: 'replicated', value: { replicas } } },
  });

const task = (state: TaskState, desiredState: TaskState): Task =>
  Task.create({ id: 't', serviceId: 'db', status: { state }, desiredState });

test('[TKO3] a task counts as stopped unless it completed or a client asked for that', () => {
  const [same, updated] = [service(1), service(2)];
  const updating = Service.create({
    ...same,
    updateStatus: { state: UpdateStatusUpdateState.UPDATING },
  });
  const cases: readonly (readonly [
    string,
    Service,
    Service | undefined,
    Task | undefined,
    boolean,
  ])[] = [
    ['still running', same, same, task(RUNNING, RUNNING), false],
    ['evicted', same, same, task(REJECTED, SHUTDOWN), true],
    ['being shut down', same, same, task(RUNNING, SHUTDOWN), true],
    ['deleted', same, same, undefined, true],
    ['failed during an update', same, updated, task(FAILED, SHUTDOWN), true],
    ['completed', same, same, task(COMPLETE, SHUTDOWN), false],
    ['updated meanwhile', same, updated, task(SHUTDOWN, SHUTDOWN), false],
    ['updated earlier', updating, same, task(SHUTDOWN, SHUTDOWN), false],
    ['scaled down', same, same, task(RUNNING, REMOVE), false],
    ['scaled down earlier', service(1, 0n), service(1, 0n), undefined, false],
    ['service removed', same, undefined, undefined, false],
  ];
  for (const [name, before, after, now, isStopped] of cases) {
    const stopped = stoppedTasks(
      { services: [before], tasks: [task(RUNNING, RUNNING)] },
      { services: after === undefined ? [] : [after], tasks: now === undefined ? [] : [now] },
    );
    assert.equal(stopped.length, Number(isStopped), name);
  }
});
