import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DEFAULTS_LABEL } from '../../../../shared/model/compose-defaults.ts';
import { HOST_LABEL_PREFIX, JOIN_LABEL } from '../../../../shared/model/tasks/host-access.ts';
import { CAUSE_WORDS } from '../../../../shared/model/tasks/task-cause.ts';
import { durationOf } from '../../../../shared/model/time.ts';
import { Node } from '../../../../shared/wire/gen/objects.ts';
import { NodeSpecAvailability, type ServiceSpec } from '../../../../shared/wire/gen/specs.ts';
import {
  NodeStatusState,
  RestartPolicyRestartCondition,
  TaskState,
  UpdateConfigUpdateOrder,
  UpdateStatusUpdateState,
} from '../../../../shared/wire/gen/types.ts';
import type { Init } from '../../../../shared/wire/runtime.ts';
import { Fleet } from './testing/fleet.ts';

const { ON_FAILURE } = RestartPolicyRestartCondition;
const { STOP_FIRST, START_FIRST } = UpdateConfigUpdateOrder;

const replicas = (count: number): Init<ServiceSpec> => ({
  mode: { case: 'replicated', value: { replicas: BigInt(count) } },
});
const waiting = (needs: Readonly<Record<string, string>>, count = 2): Init<ServiceSpec> => ({
  ...replicas(count),
  annotations: {
    labels: Object.fromEntries(
      Object.entries(needs).map(([name, word]) => [`com.skein.depends-on.${name}`, word]),
    ),
  },
});
const job = (maxAttempts = 0): Init<ServiceSpec> => ({
  mode: { case: 'replicatedJob', value: { totalCompletions: 2n, maxConcurrent: 2n } },
  task: { restart: { condition: ON_FAILURE, delay: durationOf(100), maxAttempts } },
});

/** The state and error message of each task that is meant to run. */
const printed = (fleet: Fleet, name = 'web'): readonly string[] =>
  fleet.store.head((view) =>
    view.tasks
      .byService(name)
      .filter((row) => row.desiredState < TaskState.SHUTDOWN)
      .map((row) => `${row.state === TaskState.READY ? 'ready' : row.state}: ${row.err}`),
  );

const remove = (fleet: Fleet, name: string): Promise<void> =>
  fleet.write((tx) => tx.services.remove(name));

test('[SVC20] tasks prepare, report the dependency that they wait for, and start once it is healthy', async () => {
  const fleet = new Fleet();
  void fleet.apply('a', waiting({ db: 'healthy' }));
  await fleet.pass(2000);
  const missing = 'ready: waits for db to be healthy, but there is no service db';
  assert.deepEqual(printed(fleet), [missing, missing]);
  void fleet.apply('late 30000', replicas(1), 'db');
  await fleet.pass(20_000);
  assert.deepEqual(printed(fleet), Array(2).fill('ready: waits for db to be healthy'));
  fleet.begin();
  await fleet.pass(5000);
  assert.deepEqual(printed(fleet), Array(2).fill('ready: waits for db to be healthy'));
  await fleet.pass(10_000);
  assert.deepEqual(printed(fleet), Array(2).fill(`${TaskState.RUNNING}: `));
  assert.equal(fleet.created, 3, 'nothing was made twice');
});

test('[DOC123] a running task that has not passed its image\'s health check does not satisfy a "healthy" dependency', async () => {
  const fleet = new Fleet();
  const report = async (err: string): Promise<void> => {
    await fleet.write((tx) => {
      for (const { id } of tx.tasks.byService('db')) tx.tasks.patch(id, { err });
    });
    await fleet.pass(5000);
  };
  void fleet.apply('a', replicas(1), 'db');
  await fleet.pass(5000);
  await report(`${CAUSE_WORDS.startTimeout}${CAUSE_WORDS.unhealthyContainer} container`);
  void fleet.apply('a', waiting({ db: 'healthy' }, 1));
  await fleet.pass(5000);
  assert.deepEqual(printed(fleet), ['ready: waits for db to be healthy']);
  await report('');
  assert.deepEqual(printed(fleet), [`${TaskState.RUNNING}: `]);
});

test('[SVC20] a service can wait for several others, each to have started, be healthy or have completed', async () => {
  const fleet = new Fleet();
  const healthcheck = { test: ['CMD', 'true'] };
  const runtime = { case: 'container', value: { image: 'late 60000', healthcheck } } as const;
  void fleet.apply('', { ...replicas(1), task: { runtime } }, 'cache');
  void fleet.apply('done 9000', job(), 'migrate');
  void fleet.apply('a', waiting({ cache: 'started', migrate: 'completed' }, 1));
  void fleet.apply('a', waiting({ cache: 'healthy', migrate: 'completed' }, 1), 'late');
  await fleet.pass(5000);
  assert.deepEqual(printed(fleet), ['ready: waits for migrate to complete']);
  const both = 'ready: waits for cache to be healthy; and for migrate to complete';
  assert.deepEqual(printed(fleet, 'late'), [both]);
  await fleet.pass(6000);
  assert.equal(fleet.running(), 1);
  assert.deepEqual(printed(fleet, 'late'), ['ready: waits for cache to be healthy']);
});

test("[SVC126] for a Compose service's dependents, a task with a health check counts as started once it has a process", async () => {
  const fleet = new Fleet(1n, 1);
  await fleet.pass(100);
  await fleet.write((tx) => {
    const node = tx.nodes.get('n1') ?? assert.fail();
    const { description } = Node.create({
      description: { engine: { labels: { [JOIN_LABEL]: 'true' } } },
    });
    tx.nodes.update({ ...node, description });
  });
  const value = { image: 'late 60000', healthcheck: { test: ['CMD', 'true'] } };
  const annotations = { labels: { [DEFAULTS_LABEL]: 'compose' } };
  void fleet.apply(
    '',
    { ...replicas(1), annotations, task: { runtime: { case: 'container', value } } },
    'db',
  );
  void fleet.apply('a', waiting({ db: 'started' }, 1));
  await fleet.pass(5000);
  assert.deepEqual(printed(fleet), ['ready: waits for db to start']);
  await fleet.write((tx) => {
    const [row = assert.fail()] = tx.tasks.byService('db');
    const runtimeStatus = {
      case: 'container',
      value: { containerId: 'c', pid: 7, exitCode: 0 },
    } as const;
    tx.tasks.patch(row.id, { status: { ...row.status(), runtimeStatus } });
  });
  await fleet.pass(5000);
  assert.equal(fleet.running(), 1);
});

for (const condition of ['started', 'healthy']) {
  test(`[SVC132] a task that waits for a port to open counts as ${condition}, but only for dependents that share its network namespace`, async () => {
    const fleet = new Fleet(1n, 1);
    await fleet.pass(100);
    void fleet.apply('late 60000', replicas(1), 'vpn');
    const value = { image: 'a', labels: { [`${HOST_LABEL_PREFIX}network`]: 'service:vpn' } };
    const dependent = waiting({ vpn: condition }, 1);
    void fleet.apply('', { ...dependent, task: { runtime: { case: 'container', value } } });
    void fleet.apply('a', dependent, 'other');
    await fleet.pass(5000);
    assert.equal(fleet.running(), 0);
    await fleet.write((tx) => {
      const [row = assert.fail()] = tx.tasks.byService('vpn');
      const err = `${CAUSE_WORDS.port}82 to accept connections`;
      tx.tasks.patch(row.id, { status: { ...row.status(), err } });
    });
    await fleet.pass(5000);
    assert.deepEqual(printed(fleet), [`${TaskState.RUNNING}: `]);
    assert.match(printed(fleet, 'other').join(), /^ready: waits for vpn/);
  });
}

test('[SVC20] a waiting task reports a dependency that has failed, never completes or is circular', async () => {
  const fleet = new Fleet();
  void fleet.apply('crash 100', job(1), 'migrate');
  void fleet.apply('a', waiting({ migrate: 'completed' }, 1));
  void fleet.apply('a', waiting({ web: 'completed' }, 1), 'other');
  void fleet.apply('a', waiting({ right: 'healthy' }, 1), 'left');
  void fleet.apply('a', waiting({ left: 'healthy' }, 1), 'right');
  await fleet.pass(10_000);
  assert.match(printed(fleet)[0] ?? '', /^ready: waits for migrate to complete, but it failed/);
  const again = 'ready: waits for web to complete, but it is started again whenever it ends';
  assert.deepEqual(printed(fleet, 'other'), [again]);
  const circle = 'but the dependency is circular: left waits for right, right waits for left';
  assert.deepEqual(printed(fleet, 'left'), [`ready: waits for right to be healthy, ${circle}`]);
  void fleet.apply('done 100', job(1), 'migrate');
  await fleet.pass(5000);
  assert.equal(fleet.running(), 1, 'another run of the job completes');
});

/** Two replicas of `web` run, and depend on `db`. */
async function webWithDb(): Promise<Fleet> {
  const fleet = new Fleet();
  void fleet.apply('a', replicas(1), 'db');
  void fleet.apply('a', waiting({ db: 'healthy' }));
  await fleet.pass(20_000);
  assert.equal(fleet.running(), 2);
  return fleet;
}

function crash(fleet: Fleet, name: string): void {
  const rows = fleet.store.head((view) => view.tasks.byService(name));
  const { id } = rows.find(({ state }) => state === TaskState.RUNNING) ?? assert.fail();
  fleet.endTask(id, TaskState.FAILED);
}

const LOSSES: Readonly<Record<string, (fleet: Fleet) => unknown>> = {
  'was removed': (fleet) => remove(fleet, 'db'),
  'has no replicas': (fleet) => fleet.apply('a', replicas(0), 'db'),
  'keeps failing': (fleet) => {
    fleet.rejects = ({ serviceId }) => serviceId === 'db';
    crash(fleet, 'db');
  },
};

for (const [what, lose] of Object.entries(LOSSES)) {
  test(`[SVC21] [SVC133] [SVC134] tasks keep running, and are still replaced, if their dependency ${what}`, async () => {
    const fleet = await webWithDb();
    void lose(fleet);
    await fleet.pass(20_000);
    assert.equal(fleet.running(), 2);
    crash(fleet, 'web');
    await fleet.pass(1000);
    assert.equal(fleet.running(), 1);
    await fleet.pass(20_000);
    assert.equal(fleet.running(), 2, fleet.print());
  });

  test(`[SVC74] the old version restarts while an update waits for a dependency that ${what}`, async () => {
    const fleet = await webWithDb();
    void lose(fleet);
    await fleet.pass(20_000);
    void fleet.apply('b', waiting({ db: 'healthy' }));
    await fleet.pass(5000);
    for (const id of fleet.wanted) {
      const { state } = fleet.store.head((view) => view.tasks.get(id)) ?? assert.fail();
      if (state === TaskState.RUNNING) fleet.endTask(id, TaskState.FAILED);
    }
    await fleet.pass(20_000);
    assert.deepEqual([fleet.running('a') > 0, fleet.running('b')], [true, 0], fleet.print());
  });
}

test('[SVC133] a replacement task waits for a dependency that is starting, and stops waiting when the dependency fails', async () => {
  const fleet = await webWithDb();
  void fleet.apply('late 600000', replicas(1), 'db');
  await fleet.pass(5000);
  crash(fleet, 'web');
  await fleet.pass(60_000);
  assert.ok(printed(fleet).includes('ready: waits for db to be healthy'), fleet.print());
  await fleet.write((tx) => {
    for (const row of tx.tasks
      .byService('db')
      .filter(({ state }) => state === TaskState.STARTING)) {
      const status = { ...row.status(), state: TaskState.FAILED, message: 'starting' };
      tx.tasks.patch(row.id, { status });
    }
  });
  await fleet.pass(5000);
  assert.equal(fleet.running(), 2, fleet.print());
});

test('[SVC133] a replacement task waits for a migration job that has not succeeded, and starts when the job is removed', async () => {
  const fleet = await webWithDb();
  void fleet.apply('crash 100', job(1), 'migrate');
  void fleet.apply('a', waiting({ migrate: 'completed' }));
  await fleet.pass(5000);
  crash(fleet, 'web');
  await fleet.pass(60_000);
  assert.equal(fleet.running(), 1, fleet.print());
  await remove(fleet, 'migrate');
  await fleet.pass(5000);
  assert.equal(fleet.running(), 2, fleet.print());
});

test("[SVC21] an update stops running tasks only once the new tasks' dependencies are met", async () => {
  for (const order of [STOP_FIRST, START_FIRST]) {
    const fleet = new Fleet();
    void fleet.apply('a', replicas(1), 'db');
    const spec = { ...waiting({ db: 'healthy' }), update: { parallelism: 1, order } };
    void fleet.apply('a', spec);
    await fleet.pass(5000);
    await remove(fleet, 'db');
    void fleet.apply('b', spec);
    await fleet.pass(200_000);
    assert.equal(fleet.running('a'), 2, fleet.print());
    assert.equal(fleet.created, 4, fleet.print());
    let most = 0;
    fleet.store.watch(() => (most = Math.max(most, fleet.running())));
    void fleet.apply('a', replicas(1), 'db');
    await fleet.pass(60_000);
    assert.equal(fleet.running('b'), 2, fleet.print());
    assert.equal(fleet.service?.updateStatus?.state, UpdateStatusUpdateState.COMPLETED);
    if (order === STOP_FIRST)
      assert.equal(most, 2, 'an old task stops before its successor starts');
  }
});

test('[SVC21] an update replaces tasks that wait for a dependency, and their replacements start if the update removes the dependency', async () => {
  const fleet = new Fleet();
  void fleet.apply('a', waiting({ db: 'healthy' }));
  await fleet.pass(5000);
  void fleet.apply('b', waiting({ db: 'healthy' }));
  await fleet.pass(5000);
  assert.equal(printed(fleet).length, 2, fleet.print());
  void fleet.apply('b', replicas(2));
  await fleet.pass(10_000);
  assert.equal(fleet.running('b'), 2, fleet.print());
});

test('[SVC127] a job can have dependencies, and a one-shot service counts as completed once its tasks have succeeded', async () => {
  const fleet = new Fleet();
  const once = { restart: { condition: ON_FAILURE, delay: durationOf(100) } };
  void fleet.apply('done 3000', { ...replicas(2), task: once }, 'seed');
  void fleet.apply('done 100', {
    ...job(),
    annotations: waiting({ seed: 'completed' }).annotations!,
  });
  await fleet.pass(2000);
  assert.deepEqual(printed(fleet), Array(2).fill('ready: waits for seed to complete'));
  await fleet.pass(5000);
  assert.deepEqual(printed(fleet), Array(2).fill(`${TaskState.COMPLETE}: `));
});

test('[SVC127] an earlier completed task with the same spec does not satisfy a dependency on the current run', async () => {
  for (const fails of [true, false]) {
    const fleet = new Fleet();
    const task = { restart: { condition: RestartPolicyRestartCondition.NONE } };
    for (const image of ['done 9000', 'done 100']) {
      void fleet.apply(image, { ...replicas(1), task });
      await fleet.pass(20_000);
    }
    void fleet.apply('done 9000', { ...replicas(1), task });
    void fleet.apply('a', waiting({ web: 'completed' }, 1), 'app');
    await fleet.pass(3000);
    if (fails) fleet.endTask(fleet.wanted[0] ?? assert.fail(), TaskState.FAILED);
    await fleet.pass(20_000);
    if (fails) assert.match(printed(fleet, 'app').join(), /^ready: .*but it failed/);
    else assert.deepEqual(printed(fleet, 'app'), [`${TaskState.RUNNING}: `]);
  }
});

test('[SVC127] after a completed dependency is changed from spec A to B and back, it counts as completed once the task of B has ended', async () => {
  for (const order of [STOP_FIRST, START_FIRST]) {
    for (const between of ['reject', 'crash 100', 'late 900000']) {
      const fleet = new Fleet();
      const task = { restart: { condition: RestartPolicyRestartCondition.NONE } };
      for (const image of ['done 100', between, 'done 100']) {
        void fleet.apply(image, { ...replicas(1), task, update: { order } }, 'migrate');
        await fleet.pass(20_000);
      }
      void fleet.apply('a', waiting({ migrate: 'completed' }, 1));
      await fleet.pass(5000);
      assert.equal(fleet.running(), 1, between);
    }
  }
});

test('[SVC7] a new task that completes replaces a running one only if another service awaits its completion', async () => {
  for (const [order, condition] of [
    [START_FIRST, 'completed'],
    [STOP_FIRST, 'completed'],
    [START_FIRST, 'started'],
  ] as const) {
    const fleet = new Fleet();
    const task = { restart: { condition: ON_FAILURE } };
    void fleet.apply('a', waiting({ web: condition }, 1), 'app');
    for (const image of ['stuck', 'done 100']) {
      void fleet.apply(image, { ...replicas(1), task, update: { order } });
      await fleet.pass(20_000);
    }
    assert.deepEqual(printed(fleet, 'app'), [`${TaskState.RUNNING}: `]);
    const { COMPLETED, PAUSED } = UpdateStatusUpdateState;
    assert.deepEqual(
      [fleet.running('stuck'), fleet.service?.updateStatus?.state],
      condition === 'completed' ? [0, COMPLETED] : [1, PAUSED],
    );
  }
});

test('[SVC127] a global job that has used up its attempts on a node still blocks its dependents after that node is drained', async () => {
  const fleet = new Fleet();
  fleet.store.watch(({ changes }) => {
    for (const { kind, object } of changes) {
      if (kind === 'task' && object.nodeId === 'n1' && object.state === TaskState.RUNNING)
        fleet.time.after(10, () => fleet.endTask(object.id, TaskState.FAILED));
    }
  });
  void fleet.apply('done 1000', { ...job(1), mode: { case: 'globalJob', value: {} } }, 'migrate');
  await fleet.pass(20_000);
  fleet.setNode('n1', NodeStatusState.READY, NodeSpecAvailability.DRAIN);
  void fleet.apply('a', waiting({ migrate: 'completed' }, 1));
  await fleet.pass(20_000);
  assert.match(printed(fleet).join(), /^ready: waits for migrate to complete.* failed/);
});
