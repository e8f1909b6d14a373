import assert from 'node:assert/strict';
import { test } from 'node:test';
import { StatusResponse } from '../../../../shared/wire/gen/operations.ts';
import { clusterStatus } from '../../../../shared/client/nodes/cluster-status.ts';
import { Task } from '../../../../shared/wire/gen/objects.ts';
import { ServiceCondition } from '../../../../shared/wire/gen/problems.ts';
import { RestartPolicyRestartCondition, TaskState } from '../../../../shared/wire/gen/types.ts';
import { Downtime } from './downtime.ts';
import { EndedTasks } from './ended-tasks.ts';
import type { State } from './state.ts';

const { RUNNING, COMPLETE, SHUTDOWN } = TaskState;

const job = (name: string, state: TaskState, desiredState: TaskState = COMPLETE): Task =>
  Task.create({
    id: name,
    serviceAnnotations: { name },
    jobIteration: {},
    spec: { restart: { condition: RestartPolicyRestartCondition.NONE } },
    desiredState,
    status: { state },
  });

test('[PAT15] the result names the jobs that a drain or a reboot has ended, also those that began after the plan', () => {
  const ended = new EndedTasks();
  const old = job('old', SHUTDOWN, SHUTDOWN);
  const web = Task.create({ id: 'web', desiredState: SHUTDOWN, status: { state: SHUTDOWN } });
  const finished = job('finished', COMPLETE, SHUTDOWN);
  ended.observe(
    [old, job('finished', RUNNING)],
    [old, web, finished, job('late', SHUTDOWN, SHUTDOWN), job('stopping', RUNNING, SHUTDOWN)],
  );
  ended.observeReboot([old, finished, job('running', RUNNING)]);
  assert.deepEqual(
    ended.lines,
    ['late', 'stopping', 'running'].map(
      (name) =>
        `The patch ended a run of job ${name}, which is not replaced. To run it again: skein service restart ${name}`,
    ),
  );
});

/** Both services have one task, which is no longer wanted unless it is ready. Only `web` has a route. */
const stateOf = (ready: number, state: TaskState): State => ({
  nodes: [],
  managers: clusterStatus(StatusResponse.create({ manager: {} })),
  ports: [],
  isUsed: () => true,
  services: [],
  volumes: [],
  dnsHosts: [],
  conditions: ['web', 'worker'].map((name) =>
    ServiceCondition.create({
      serviceId: name,
      name,
      ready,
      endpoints: name === 'web' ? [{}] : [],
    }),
  ),
  tasks: ['web', 'worker'].map((serviceId) =>
    Task.create({ serviceId, desiredState: ready ? RUNNING : SHUTDOWN, status: { state } }),
  ),
});

test('[PAT15] a task that still gets requests while it stops is not down', () => {
  const services = ['web', 'worker'].map((id) => ({ id, ready: 1, answers: true }));
  const baseline = { nodeIds: [], ports: [], services, volumeIds: [], records: [] };
  const downtime = new Downtime();
  downtime.observe(baseline, stateOf(0, RUNNING), 0);
  downtime.observe(baseline, stateOf(0, SHUTDOWN), 30_000);
  downtime.observe(baseline, stateOf(1, RUNNING), 41_000);
  assert.deepEqual(downtime.lines(50_000), ['worker was down for 41s.', 'web was down for 11s.']);
});
