import assert from 'node:assert/strict';
import { test } from 'node:test';
import { COMPOSE_DEFAULTS, DEFAULTS_LABEL } from '../../../shared/model/compose-defaults.ts';
import { withNeeds } from '../../../shared/model/depends-on.ts';
import { FACTS } from '../../../shared/model/nodes/facts.ts';
import { START_TIMEOUT_LABEL } from '../../../shared/model/readiness.ts';
import {
  FINAL_FAILURE_LABEL,
  LISTENED_LABEL,
  RESTART_DEFAULT_LABEL,
  TRIED_ONCE,
} from '../../../shared/model/services/default-restart.ts';
import { successionLabels } from '../../../shared/model/services/succession.ts';
import { stoppedSpec } from '../../../shared/model/stopped.ts';
import { JOIN_LABEL } from '../../../shared/model/tasks/host-access.ts';
import { EXITED_WAITING_LABEL } from '../../../shared/model/tasks/task-cause.ts';
import { timestampOf } from '../../../shared/model/time.ts';
import { DOCKER_LABEL } from '../../../shared/stack/labels.ts';
import { Node, Service, Task } from '../../../shared/wire/gen/objects.ts';
import { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import {
  NodeStatusState,
  RestartPolicyRestartCondition,
  TaskState,
} from '../../../shared/wire/gen/types.ts';
import type { Init } from '../../../shared/wire/runtime.ts';
import { Bench } from './testing/bench.ts';

const { STARTING, RUNNING, COMPLETE, SHUTDOWN, FAILED } = TaskState;
const LABELS = { [DEFAULTS_LABEL]: COMPOSE_DEFAULTS, [DOCKER_LABEL]: 'app' };
const SUCCESSION = successionLabels({
  ports: [5672],
  httpPorts: [],
  isAnywhere: false,
  isRequired: false,
});

type Scene = {
  /** Of the broker's tasks. */
  readonly states?: readonly TaskState[];
  readonly afterMs?: number;
  readonly updated?: 'broker' | 'worker';
  readonly hasListened?: boolean;
  readonly labels?: Readonly<Record<string, Readonly<Record<string, string>>>>;
  readonly err?: string;
};

async function isExcused(scene: Scene): Promise<boolean> {
  const { states = [RUNNING], afterMs = 20_000, err = 'task: non-zero exit (1)' } = scene;
  await using bench = await Bench.open();
  const engine = { plugins: [{ type: FACTS.runtime, name: 'docker' }] };
  const session = bench.calls.open('n1', 'Session', { description: { hostname: 'n1', engine } });
  const { sessionId } = await session.next();
  await bench.write((tx) => {
    for (const name of ['broker', 'worker']) {
      const spec = { annotations: { name, labels: { ...LABELS, ...scene.labels?.[name] } } };
      const updateStatus =
        scene.updated === name ? { startedAt: timestampOf(bench.clockMs + 1) } : undefined;
      tx.services.create(Service.create({ id: name, spec, specVersion: {}, updateStatus }));
    }
    const labels = scene.hasListened ? SUCCESSION : {};
    const task = {
      serviceId: 'broker',
      specVersion: {},
      desiredState: RUNNING,
      annotations: { labels },
    };
    for (const state of states) {
      const status = { state, appliedAt: timestampOf(bench.clockMs) };
      tx.tasks.create(Task.create({ ...task, id: `b${state}`, status }));
    }
  });
  await bench.createTask('t', { serviceId: 'worker' });
  bench.clockMs += afterMs;
  const updates = [{ taskId: 't', status: { state: FAILED, err } }];
  await bench.calls.ask('n1', 'UpdateTaskStatus', { sessionId, updates });
  await bench.stop(true);
  const stored = bench.store.view((view) => view.tasks.get('t')?.toTask());
  assert.equal(stored?.status.state, FAILED);
  assert.equal(stored.status.err, err);
  return EXITED_WAITING_LABEL in stored.annotations.labels;
}

const needs = (name: string) => withNeeds({}, [{ name, condition: 'started' }]);

test('[MNG84] [MNG93] an exit is excused while another service of the stack starts', async () => {
  const scenes: Scene[] = [
    {},
    { states: [STARTING], afterMs: 200_000 },
    { afterMs: 100_000, labels: { broker: { [START_TIMEOUT_LABEL]: '2m' } } },
    { updated: 'broker', hasListened: true, states: [STARTING] },
    { updated: 'broker', labels: { worker: needs('broker') } },
  ];
  for (const scene of scenes) assert.ok(await isExcused(scene), JSON.stringify(scene));
});

test('[MNG93] an exit counts as a crash unless the task may be waiting for another service of its stack to start', async () => {
  const scenes: Scene[] = [
    { afterMs: 61_000 },
    { states: [STARTING], afterMs: 301_000 },
    { states: [FAILED, STARTING] },
    { updated: 'broker', hasListened: true },
    { updated: 'broker', states: [STARTING] },
    { updated: 'worker' },
    { labels: { broker: needs('worker') } },
    { labels: { broker: { [DOCKER_LABEL]: 'other' } } },
    { labels: { worker: { [DEFAULTS_LABEL]: 'swarm' } } },
    { err: 'task: non-zero exit (137): out of memory' },
  ];
  for (const scene of scenes) assert.ok(!(await isExcused(scene)), JSON.stringify(scene));
});

type Failure = {
  readonly task?: Init<Task>;
  /** The label of the service's current spec. */
  readonly restart?: string;
  readonly isOlderThanSession?: boolean;
  readonly condition?: RestartPolicyRestartCondition;
  readonly isOnSkeinWorker?: boolean;
  /** A service that the task's own depends on, unless `isNeeded` is false. */
  readonly db?: { spec?: Init<ServiceSpec>; task?: Init<Task>; isNeeded?: boolean };
};

/** By default, of a task on a Docker Engine node. Node `down` is down. */
async function isFinal(failure: Failure): Promise<boolean> {
  const {
    restart = TRIED_ONCE,
    condition = RestartPolicyRestartCondition.ON_FAILURE,
    db,
  } = failure;
  await using bench = await Bench.open();
  const labels = { ...LABELS, ...(db?.isNeeded !== false && needs('db')) };
  const annotationsWith = (value: string) => ({
    name: 'worker',
    labels: { ...labels, [RESTART_DEFAULT_LABEL]: value },
  });
  const task = { restart: { condition } };
  const engine = {
    engineVersion: '28.0.0',
    ...(failure.isOnSkeinWorker && { labels: { [JOIN_LABEL]: 'true' } }),
    plugins: [{ type: FACTS.runtime, name: 'docker' }],
  };
  const register = () =>
    bench.calls.open('n1', 'Session', { description: { hostname: 'n1', engine } }).next();
  let { sessionId } = await register();
  await bench.write((tx) => {
    const spec = { annotations: annotationsWith(restart), task };
    tx.services.create(Service.create({ id: 'worker', spec }));
    if (db === undefined) return;
    tx.nodes.create(Node.create({ id: 'down', status: { state: NodeStatusState.DOWN } }));
    const annotations = { name: 'db', labels: { ...LABELS, ...db.spec?.annotations?.labels } };
    tx.services.create(Service.create({ id: 'db', spec: { ...db.spec, annotations } }));
    if (db.task) tx.tasks.create(Task.create({ id: 'd', serviceId: 'db', ...db.task }));
  });
  // Long after the deploy.
  bench.clockMs += 400_000;
  const serviceAnnotations = annotationsWith(TRIED_ONCE);
  await bench.createTask('t', { serviceId: 'worker', serviceAnnotations, ...failure.task });
  bench.clockMs += 10_000;
  if (failure.isOlderThanSession) ({ sessionId } = await register());
  const updates = [{ taskId: 't', status: { state: FAILED, err: 'task: non-zero exit (255)' } }];
  await bench.calls.ask('n1', 'UpdateTaskStatus', { sessionId, updates });
  await bench.stop(true);
  return bench.store.view((view) => view.tasks.get('t')?.label(FINAL_FAILURE_LABEL)) !== undefined;
}

test('[MNG200] a failure is not final if the task may be a server, or its Docker Engine may have restarted', async () => {
  assert.equal(await isFinal({}), true);
  assert.equal(await isFinal({ isOlderThanSession: true, isOnSkeinWorker: true }), true);
  const failures: Failure[] = [
    { task: { annotations: { labels: { [LISTENED_LABEL]: 'true' } } } },
    { task: { annotations: { labels: SUCCESSION } } },
    { task: { serviceAnnotations: { labels: { [RESTART_DEFAULT_LABEL]: 'true' } } } },
    { restart: 'true' },
    { condition: RestartPolicyRestartCondition.ANY },
    {
      db: { task: { serviceId: 'worker', annotations: { labels: { [LISTENED_LABEL]: 'true' } } } },
    },
    { isOlderThanSession: true },
  ];
  for (const each of failures) assert.equal(await isFinal(each), false, JSON.stringify(each));
});

test('[MNG200] a failure is not final while a dependency is away and will return', async () => {
  const taskIn = (state: TaskState, desiredState: TaskState = RUNNING, nodeId = '') => ({
    task: { nodeId, desiredState, status: { state } },
  });
  const stopped = stoppedSpec(ServiceSpec.create({ mode: { case: 'global', value: {} } }));
  const cases: [NonNullable<Failure['db']>, boolean][] = [
    [taskIn(STARTING), false],
    [taskIn(FAILED), false],
    [taskIn(RUNNING, SHUTDOWN), false],
    [taskIn(RUNNING, RUNNING, 'down'), false],
    [taskIn(RUNNING, SHUTDOWN, 'down'), true],
    [{ spec: stopped }, false],
    [taskIn(RUNNING), true],
    [taskIn(COMPLETE), true],
    [taskIn(FAILED, SHUTDOWN), true],
    [{ ...taskIn(STARTING), isNeeded: false }, true],
    [{ ...taskIn(STARTING), spec: { mode: { case: 'replicatedJob', value: {} } } }, true],
  ];
  for (const [db, expected] of cases)
    assert.equal(await isFinal({ db }), expected, JSON.stringify(db));
});
