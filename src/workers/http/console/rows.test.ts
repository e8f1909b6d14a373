import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PortMesh } from '../../../shared/client/published-ports.ts';
import { Service } from '../../../shared/wire/gen/objects.ts';
import { Problem } from '../../../shared/wire/gen/problems.ts';
import { UpdateStatusUpdateState } from '../../../shared/wire/gen/types.ts';
import type { Init } from '../../../shared/wire/runtime.ts';
import { causesFirst, healthOf } from './rows.ts';

const row = (running: number, desired: number, service: Init<Service> = {}, completed = 0) => ({
  service: Service.create(service),
  status: {
    serviceId: '',
    runningTasks: running,
    desiredTasks: desired,
    completedTasks: completed,
  },
  mesh: new PortMesh([], []),
});

test('[CNS12] a service is healthy only if that is known', () => {
  const updating = { updateStatus: { state: UpdateStatusUpdateState.UPDATING } };
  const job = {
    spec: { mode: { case: 'replicatedJob', value: { totalCompletions: 2n } } },
  } as const;
  assert.equal(healthOf(row(2, 2), false), 'healthy');
  assert.equal(healthOf(row(2, 2), undefined), 'unknown');
  assert.equal(healthOf(row(2, 2), true), 'degraded');
  assert.equal(healthOf(row(0, 2), true), 'down');
  assert.equal(healthOf(row(1, 2), false), 'changing');
  assert.equal(healthOf(row(2, 2, updating), false), 'changing');
  assert.equal(healthOf(row(0, 0), false), 'idle');
  assert.equal(healthOf(row(0, 1, job, 1), false), 'changing');
  assert.equal(healthOf(row(0, 1, job, 2), false), 'completed');
});

test("a node's problem is listed before the problems of services, which keep their order", () => {
  const problems = [
    Problem.create({ kind: 'service', name: 'web' }),
    Problem.create({ kind: 'service', name: 'db' }),
    Problem.create({ kind: 'node', name: 'two' }),
  ];
  assert.deepEqual(
    causesFirst(problems).map(({ name }) => name),
    ['two', 'web', 'db'],
  );
});
