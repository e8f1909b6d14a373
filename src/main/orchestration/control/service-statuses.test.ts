import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Node, Service, Task } from '../../../shared/wire/gen/objects.ts';
import { NodeStatusState, TaskState } from '../../../shared/wire/gen/types.ts';
import type { Init } from '../../../shared/wire/runtime.ts';
import { Bench } from './testing/bench.ts';

const { RUNNING, COMPLETE, FAILED, SHUTDOWN } = TaskState;
type Mode = Init<Service['spec']['mode']>;
type Row = readonly [state: TaskState, desired: TaskState, iteration?: number, slot?: number];

/** @param nodes how many of the tasks' nodes are there */
async function statusOf(mode: Mode, rows: readonly Row[], nodes = 0) {
  const bench = new Bench();
  const id = 's';
  const isJob = mode?.case === 'replicatedJob' || mode?.case === 'globalJob';
  const jobStatus = isJob ? { jobIteration: { index: 2 } } : undefined;
  await bench.write((tx) => {
    if (mode !== undefined) tx.services.create(Service.create({ id, spec: { mode }, jobStatus }));
    for (let n = 1; n <= nodes; n += 1) tx.nodes.create(Node.create({ id: `n${n}` }));
    for (const [index, [state, desiredState, iteration, slot = index + 1]] of rows.entries()) {
      const jobIteration = iteration === undefined ? undefined : { index: iteration };
      const task = {
        id: `t${index}`,
        serviceId: id,
        slot,
        nodeId: `n${slot}`,
        status: { state },
        desiredState,
        jobIteration,
      };
      tx.tasks.create(Task.create(task));
    }
  });
  const { statuses } = await bench.call('ListServiceStatuses', { services: [id, 'none'] });
  assert.deepEqual(statuses[1], {
    serviceId: 'none',
    desiredTasks: 0,
    runningTasks: 0,
    completedTasks: 0,
  });
  const [status] = statuses;
  return [status?.desiredTasks, status?.runningTasks, status?.completedTasks];
}

test('[CTL84] a service status counts the desired, running and completed tasks in each mode', async () => {
  const usual: readonly Row[] = [
    [RUNNING, RUNNING],
    [RUNNING, SHUTDOWN],
    [FAILED, RUNNING],
    [COMPLETE, SHUTDOWN],
  ];
  const job: readonly Row[] = [
    [COMPLETE, COMPLETE, 2],
    [RUNNING, COMPLETE, 2],
    [FAILED, COMPLETE, 2],
    [COMPLETE, COMPLETE, 1],
    [RUNNING, COMPLETE, 1],
  ];
  const cases: readonly (readonly [Mode, readonly Row[], readonly number[]])[] = [
    [{ case: 'replicated', value: { replicas: 7n } }, usual, [7, 2, 0]],
    [{ case: 'global', value: {} }, usual, [2, 2, 0]],
    [{ case: 'replicatedJob', value: { maxConcurrent: 3n } }, job, [3, 2, 1]],
    [{ case: 'globalJob', value: {} }, job, [2, 2, 1]],
    [undefined, usual, [0, 2, 0]],
    [
      { case: 'replicated', value: { replicas: (1n << 63n) - 1n } },
      [],
      [Number.MAX_SAFE_INTEGER, 0, 0],
    ],
  ];
  for (const [mode, rows, expected] of cases) {
    assert.deepEqual(await statusOf(mode, rows), expected, mode?.case ?? 'unknown');
  }
});

test('[CTL84] a slot counts once, and a node also where its task has failed for good', async () => {
  const global: Mode = { case: 'global', value: {} };
  const globalJob: Mode = { case: 'globalJob', value: {} };
  const job: Mode = { case: 'replicatedJob', value: { maxConcurrent: 1n } };
  const failed: readonly Row[] = [
    [FAILED, SHUTDOWN, 2],
    [FAILED, SHUTDOWN, 2],
    [FAILED, SHUTDOWN, 2],
  ];
  const reportedLate: Row = [COMPLETE, SHUTDOWN, 2, 1];
  const runs: Row = [RUNNING, RUNNING, 2, 1];
  const cases: readonly (readonly [string, Mode, readonly Row[], readonly number[]])[] = [
    ['the third node is gone', global, failed, [2, 0, 0]],
    ['the third node is gone', globalJob, failed, [2, 0, 0]],
    ['a new one beside the old', global, [runs, runs], [1, 2, 0]],
    ['its successor runs', job, [reportedLate, [RUNNING, COMPLETE, 2, 1]], [1, 1, 0]],
    ['both have ended', job, [reportedLate, [COMPLETE, COMPLETE, 2, 1]], [1, 0, 1]],
    ['both have ended', globalJob, [reportedLate, [COMPLETE, COMPLETE, 2, 1]], [0, 0, 1]],
  ];
  for (const [why, mode, rows, expected] of cases) {
    assert.deepEqual(await statusOf(mode, rows, 2), expected, `${mode?.case}: ${why}`);
  }
});

test('[CTL84] ListServiceStatuses returns one status for each requested ID, in the order of the request', async () => {
  const bench = new Bench();
  const { statuses } = await bench.call('ListServiceStatuses', { services: ['b', 'a', 'b'] });
  assert.deepEqual(
    statuses.map(({ serviceId }) => serviceId),
    ['b', 'a', 'b'],
  );
});

test('[CTL84] nobody knows whether a task runs whose node is down', async () => {
  const bench = new Bench();
  await bench.write((tx) => {
    for (const state of [NodeStatusState.READY, NodeStatusState.UNKNOWN, NodeStatusState.DOWN]) {
      const nodeId = `n${state}`;
      tx.nodes.create(Node.create({ id: nodeId, status: { state } }));
      const task = { id: `t${state}`, serviceId: 's', nodeId, status: { state: RUNNING } };
      tx.tasks.create(Task.create(task));
    }
  });
  const { statuses } = await bench.call('ListServiceStatuses', { services: ['s'] });
  assert.equal(statuses[0]?.runningTasks, 2);
});

test('[CTL84] a task does not count as running while the engine of its node is down', async () => {
  const bench = new Bench();
  await bench.write((tx) => {
    for (const [id, type] of [
      ['up', 'Volume'],
      ['down', 'EngineDown'],
    ] as const) {
      tx.nodes.create(Node.create({ id, description: { engine: { plugins: [{ type }] } } }));
      tx.tasks.create(Task.create({ id, serviceId: id, nodeId: id, status: { state: RUNNING } }));
    }
  });
  const { statuses } = await bench.call('ListServiceStatuses', { services: ['up', 'down'] });
  assert.deepEqual(
    statuses.map(({ runningTasks }) => runningTasks),
    [1, 0],
  );
});
