import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FACTS } from '../../../../shared/model/nodes/facts.ts';
import {
  isOnTrial,
  successionOf,
  TRIAL_LABEL,
} from '../../../../shared/model/services/succession.ts';
import { updatedService } from '../../../../shared/model/services/updated-service.ts';
import { specAfterScale } from '../../../../shared/rpc/operator-changes.ts';
import { InspectPortsResponse } from '../../../../shared/wire/gen/routes.ts';
import {
  type ContainerSpec,
  NodeSpecAvailability,
  type ServiceSpec,
} from '../../../../shared/wire/gen/specs.ts';
import {
  MountType,
  NodeDescription,
  RestartPolicyRestartCondition,
  NodeStatusState,
  TaskState,
  UpdateConfigFailureAction,
  UpdateConfigUpdateOrder,
  UpdateStatusUpdateState,
} from '../../../../shared/wire/gen/types.ts';
import type { Init } from '../../../../shared/wire/runtime.ts';
import { updateMountsRecord } from '../../../workloads/volumes/node-data/stored.ts';
import { beginMove } from '../rebalance/begin.ts';
import type { InspectPorts } from './predecessors.ts';
import { Fleet } from './testing/fleet.ts';
import { replicated } from './testing/words.ts';

const { COMPLETED, PAUSED, ROLLBACK_COMPLETED } = UpdateStatusUpdateState;
const { START_FIRST, STOP_FIRST } = UpdateConfigUpdateOrder;

type Variant = Init<ServiceSpec> & {
  container?: Init<ContainerSpec>;
  labels?: Record<string, string>;
};

/**
 * The default labels of a test service: its image is built by the project, and it exposes port 80.
 */
const BUILT = { 'skein.source': 'build', 'skein.expose': '80' };
const PULLED = { labels: { 'skein.source': 'image' } };

const answering =
  (ports: number[], httpPorts: number[] = []): InspectPorts =>
  async (_nodeId, { sendsRequests }) =>
    InspectPortsResponse.create({ ports, httpPorts: sendsRequests ? httpPorts : [] });
const API = answering([80], [80]);
const CACHE = answering([6379]);
const WORKER = answering([]);

async function deploy(fleet: Fleet, image: string, { container, labels, ...more }: Variant = {}) {
  void fleet.apply(image, {
    mode: replicated(1n),
    ...more,
    annotations: { labels: { 'com.skein.defaults': 'compose', ...BUILT, ...labels } },
    task: { ...more.task, runtime: { case: 'container', value: { image, ...container } } },
  });
  await fleet.pass(20_000);
}

async function running(inspectPorts: InspectPorts, variant?: Variant): Promise<Fleet> {
  const fleet = new Fleet(1n, 1);
  const description = NodeDescription.create({
    engine: { plugins: [{ type: FACTS.virtualIp }] },
  });
  void fleet.store.update((tx) => tx.nodes.update({ ...tx.nodes.get('n1')!, description }));
  await fleet.pass(1000);
  fleet.inspectPorts = inspectPorts;
  fleet.begin();
  await deploy(fleet, 'good', variant);
  assert.ok(fleet.running() > 0, fleet.print());
  return fleet;
}

const awaitedPorts = (fleet: Fleet): number[] =>
  fleet.wanted.flatMap((id) =>
    fleet.store.head((view) => successionOf(view.tasks.get(id)!)?.ports ?? []),
  );

test('[SVC70] the update order depends on the spec, not on the ports that the old task serves', async () => {
  const mounts = [{ type: MountType.BIND, source: '/srv', target: '/data' }];
  const cases: Record<string, readonly [InspectPorts, Variant, tasks: number, ports: number[]]> = {
    'an API': [API, {}, 2, [80]],
    'another protocol': [answering([80]), {}, 2, [80]],
    'a pulled HTTP server': [API, PULLED, 1, [80]],
    'no declared port': [API, { labels: { 'skein.expose': '' } }, 1, [80]],
    'a worker': [WORKER, { labels: { 'skein.expose': '' } }, 1, []],
    'an older node': [() => undefined, {}, 2, []],
    'a failed call': [() => Promise.reject(new Error('timeout')), {}, 2, []],
    'writable data': [API, { container: { mounts } }, 1, [80]],
    'an update config': [API, { update: { parallelism: 1 } }, 1, [80]],
    'no order': [API, { update: {}, labels: { 'com.skein.update-defaults': 'order' } }, 2, [80]],
    'no start timeout': [API, { labels: { 'com.skein.start-timeout': '0s' } }, 1, []],
    "Swarm's defaults": [API, { labels: { 'com.skein.defaults': 'swarm' } }, 1, []],
  };
  for (const [title, [inspect, variant, tasks, ports]] of Object.entries(cases)) {
    const fleet = await running(inspect, variant);
    await deploy(fleet, 'late 900000', variant);
    assert.deepEqual([fleet.wanted.length, awaitedPorts(fleet)], [tasks, ports], title);
    assert.equal(fleet.running('good'), tasks - 1, title);
  }
});

test('[SVC70] a service without a route is updated stop-first if its image declares a volume, even if nothing was written to it', async () => {
  const fleet = await running(API);
  const reported = { image: 'good', imageVolumes: ['/data'] };
  void fleet.store.update((tx) => updateMountsRecord(tx, fleet.service!.id, reported, () => 'm'));
  await deploy(fleet, 'late 50000');
  assert.equal(fleet.running('good'), 0, fleet.print());
  await fleet.pass(60_000);
  await deploy(fleet, 'next');
  await deploy(fleet, 'late 900000');
  assert.equal(fleet.running('next'), 1, 'this image has no volume');
});

test('[SVC92] a new task must reply to HTTP on the ports where the old one did, unless it is a database', async () => {
  const container = { mounts: [{ type: MountType.BIND, source: '/srv', target: '/data' }] };
  const route = { labels: { 'com.skein.route.0': 'a.test:80' } };
  const cases: [Variant, httpPorts: number[]][] = [
    [{}, [80]],
    [PULLED, [80]],
    [route, [80]],
    [{ container }, [80]],
    [{ ...PULLED, container }, []],
  ];
  for (const [variant, httpPorts] of cases) {
    const fleet = await running(API, variant);
    await deploy(fleet, 'next', variant);
    assert.deepEqual(
      fleet.store.head((view) => successionOf(view.tasks.get(fleet.wanted[0]!)!)),
      { ports: [80], httpPorts, isAnywhere: false, isRequired: true },
      JSON.stringify(variant),
    );
  }
});

test("[SVC120] if the old task's node does not report its ports, the new task must serve the last known ports", async () => {
  const failures: InspectPorts[] = [() => undefined, () => Promise.reject(new Error('timeout'))];
  for (const failure of failures) {
    for (const hasNewLeader of [false, true]) {
      let inspect = API;
      const fleet = await running((...call) => inspect(...call));
      if (hasNewLeader) await deploy(fleet, 'second');
      inspect = failure;
      if (hasNewLeader) fleet.begin();
      await deploy(fleet, 'next');
      assert.equal(fleet.running('next'), 1);
      assert.deepEqual(
        fleet.store.head((view) => successionOf(view.tasks.get(fleet.wanted[0]!)!)),
        { ports: [80], httpPorts: hasNewLeader ? [80] : [], isAnywhere: false, isRequired: true },
      );
    }
  }
});

test('[SVC121] a rollback does not wait for a port that only the failed release had', async () => {
  let inspect = WORKER;
  const update = {
    parallelism: 1,
    failureAction: UpdateConfigFailureAction.ROLLBACK,
    monitor: { seconds: 60 },
  };
  const variant = { mode: replicated(2n), update };
  const fleet = await running((...call) => inspect(...call), variant);
  await deploy(fleet, 'next', variant);
  inspect = API;
  const [failed] = fleet.wanted;
  fleet.endTask(failed!, TaskState.FAILED);
  await fleet.pass(20_000);
  assert.deepEqual([fleet.running('good'), awaitedPorts(fleet)], [2, []], fleet.print());
});

test('[SVC90] [SVC70] the old tasks of a service with a locally built image and a port keep running through every kind of failed update', async () => {
  for (const mode of [replicated(1n), replicated(2n)]) {
    const fleet = await running(API, { mode });
    const { wanted } = fleet;
    for (const image of ['crash 0', 'crash 3000', 'done 3000', 'reject']) {
      await deploy(fleet, image, { mode });
      assert.deepEqual(fleet.wanted.toSorted(), wanted.toSorted(), image);
      assert.equal(fleet.service?.updateStatus?.state, ROLLBACK_COMPLETED);
    }
  }
});

test('[SVC70] a new leader continues a start-first update as start-first', async () => {
  const fleet = await running(API);
  await deploy(fleet, 'late 50000');
  fleet.inspectPorts = undefined;
  fleet.begin();
  await fleet.pass(20_000);
  assert.equal(fleet.running('good'), 1);
  await fleet.pass(60_000);
  assert.deepEqual([fleet.running('good'), fleet.service?.updateStatus?.state], [0, COMPLETED]);
});

test('[SVC121] a task created by a rollback also waits until it listens on its ports', async () => {
  const fleet = await running(CACHE, PULLED);
  await deploy(fleet, 'crash 0', PULLED);
  assert.deepEqual([fleet.running('good'), awaitedPorts(fleet)], [1, [6379]]);
});

test('[SVC121] a task created by a rollback must reply to HTTP if the restored version did before', async () => {
  const fleet = await running(API, PULLED);
  await deploy(fleet, 'crash 0', PULLED);
  const succession = fleet.store.head((view) => successionOf(view.tasks.get(fleet.wanted[0]!)!));
  assert.deepEqual([fleet.running('good'), succession?.httpPorts], [1, [80]]);
});

test('[SVC70] an update that is start-first by default stops the old task first if the new task needs its capacity', async () => {
  const fleet = await running(API);
  const [old] = fleet.wanted;
  fleet.roomPerNode = 1;
  await deploy(fleet, 'next');
  assert.equal(fleet.running('good'), 1);
  const next = fleet.wanted.find((id) => id !== old) ?? assert.fail();
  const err = 'no suitable node (insufficient resources on 1 node)';
  void fleet.store.update((tx) => tx.tasks.patch(next, { err }));
  await fleet.pass(20_000);
  assert.deepEqual([fleet.wanted, fleet.running('next')], [[next], 1]);
});

test('[SVC70] an update that is start-first by default keeps the old task if the new task would not fit even without it', async () => {
  const fleet = await running(API);
  const [old] = fleet.wanted;
  fleet.roomPerNode = 1;
  await deploy(fleet, 'next', { task: { resources: { reservations: { memoryBytes: 2 ** 40 } } } });
  const next = fleet.wanted.find((id) => id !== old) ?? assert.fail();
  const err = 'no suitable node (insufficient resources on 1 node)';
  void fleet.store.update((tx) => tx.tasks.patch(next, { err }));
  await fleet.pass(20_000);
  assert.equal(fleet.running('good'), 1);
});

test('[SVC118] a service that has finished is not run again by the default rollback', async () => {
  const fleet = new Fleet();
  const task = { restart: { condition: RestartPolicyRestartCondition.ON_FAILURE } };
  await deploy(fleet, 'done 100', { task });
  await deploy(fleet, 'crash 0', { task });
  assert.equal(fleet.service?.updateStatus?.state, PAUSED);
});

test('[SVC118] the default rollback does not rerun a service that had already failed permanently', async () => {
  const { NONE, ON_FAILURE } = RestartPolicyRestartCondition;
  for (const [restart, image, runs] of [
    [{ condition: NONE }, 'crash 100', 2],
    [{ condition: NONE }, 'crash 200', 2],
    [{ condition: ON_FAILURE, maxAttempts: 1 }, 'crash 100', 4],
    [{ condition: ON_FAILURE, maxAttempts: 1 }, 'crash 200', 4],
    [{ condition: ON_FAILURE, maxAttempts: 5 }, 'crash 200', 12],
  ] as const) {
    const fleet = new Fleet();
    await deploy(fleet, 'crash 100', { task: { restart } });
    await fleet.pass(20_000);
    await deploy(fleet, image, { task: { restart, forceUpdate: 1 } });
    await fleet.pass(20_000);
    const { created, service } = fleet;
    assert.deepEqual([created, service?.updateStatus?.state], [runs, PAUSED], fleet.print());
  }
});

test('[SVC118] a service is not rolled back by default if another service waits for it to complete', async () => {
  const task = { restart: { condition: RestartPolicyRestartCondition.NONE } };
  const fleet = await running(WORKER, { ...PULLED, task });
  const annotations = { labels: { 'com.skein.depends-on.web': 'completed' } };
  void fleet.apply('app', { mode: replicated(1n), annotations }, 'app');
  await deploy(fleet, 'crash 100', { ...PULLED, task });
  assert.deepEqual([fleet.service?.updateStatus?.state, fleet.running('good')], [PAUSED, 0]);
});

test('[SVC118] a running service is rolled back even if its restart condition is none', async () => {
  const task = { restart: { condition: RestartPolicyRestartCondition.NONE } };
  const fleet = await running(WORKER, { ...PULLED, task });
  await deploy(fleet, 'crash 100', { ...PULLED, task });
  assert.equal(fleet.running('good'), 1, fleet.print());
});

async function crash(fleet: Fleet): Promise<void> {
  fleet.endTask(fleet.wanted[0]!, TaskState.FAILED);
  await fleet.pass(20_000);
}

test('[SVC93] added, restarted and moved tasks wait for the last known ports, even if no node answers port queries', async () => {
  const causes: Record<string, (fleet: Fleet) => unknown> = {
    crash,
    scale: (fleet) => deploy(fleet, 'good', { mode: replicated(2n) }),
    drain: (fleet) => fleet.setNode('n1', NodeStatusState.READY, NodeSpecAvailability.DRAIN),
    rebalance: ({ store, env, service, wanted }) => {
      const move = { service: service!, slot: 1, taskId: wanted[0]!, nodeId: 'n2' };
      void store.update((tx) => beginMove(tx, env, move));
    },
  };
  for (const [title, cause] of Object.entries(causes)) {
    let inspect = API;
    const fleet = await running((...call) => inspect(...call));
    assert.deepEqual(awaitedPorts(fleet), []);
    inspect = () => new Promise(() => {});
    fleet.addNode('n2');
    await fleet.pass(20_000);
    await cause(fleet);
    await fleet.pass(20_000);
    assert.deepEqual([awaitedPorts(fleet), fleet.running()], [[80], fleet.wanted.length], title);
  }
});

test("[SVC93] the leader relearns a service's ports after a slow start, a leader change and an update, and then stops asking", async () => {
  let inspect = WORKER;
  let calls = 0;
  const fleet = await running((...call) => {
    calls += 1;
    return inspect(...call);
  });
  inspect = API;
  await fleet.pass(400_000);
  calls = 0;
  await fleet.pass(400_000);
  assert.equal(calls, 0);
  await crash(fleet);
  assert.deepEqual(awaitedPorts(fleet), [80]);

  await fleet.pass(400_000);
  fleet.begin();
  for (inspect of [() => undefined, CACHE]) await fleet.pass(10_000);
  await crash(fleet);
  assert.deepEqual(awaitedPorts(fleet), [6379]);

  inspect = WORKER;
  await deploy(fleet, 'next');
  await crash(fleet);
  assert.deepEqual(awaitedPorts(fleet), []);
});

test("[SVC93] a new version waits until it listens on the service's known ports, even if the old version keeps crashing", async () => {
  for (let offsetMs = 0; offsetMs < 20_000; offsetMs += 2500) {
    let inspect = API;
    const fleet = await running((...call) => inspect(...call));
    await deploy(fleet, 'crash 12000');
    await deploy(fleet, 'crash 0');
    // A task that is about to end shows no ports.
    inspect = WORKER;
    await fleet.pass(offsetMs);
    await deploy(fleet, 'late 900000');
    assert.deepEqual(awaitedPorts(fleet), [80], `after ${offsetMs} ms`);
  }
});

test('[SVC93] the leader learns which ports a task listened on even if the task ends before its node answers', async () => {
  const { promise, resolve } = Promise.withResolvers<InspectPortsResponse>();
  const answers = [promise];
  const fleet = await running(() => answers.pop());
  await crash(fleet);
  resolve(InspectPortsResponse.create({ ports: [80] }));
  await fleet.pass(1000);
  await crash(fleet);
  assert.deepEqual(awaitedPorts(fleet), [80]);
});

const { ACTIVE, DRAIN } = NodeSpecAvailability;

/**
 * Drains the node of a task whose replacement needs 30 s to start, and returns 5 s into the drain.
 */
async function draining(inspect: InspectPorts, variant?: Variant, hasSpare = true) {
  const fleet = await running(inspect, variant);
  await deploy(fleet, 'late 30000', variant);
  await fleet.pass(60_000);
  const old = fleet.wanted[0]!;
  if (hasSpare) fleet.addNode('n2');
  fleet.setNode('n1', NodeStatusState.READY, DRAIN);
  await fleet.pass(5000);
  return { fleet, old, next: fleet.wanted.find((id) => id !== old)! };
}

test('[SVC95] a drain starts the replacement first only if an update of the service would be start-first', async () => {
  const mounts = [{ type: MountType.BIND, source: '/srv', target: '/data' }];
  const restart = { condition: RestartPolicyRestartCondition.NONE };
  const cases: Record<string, readonly [InspectPorts, Variant, tasks: number]> = {
    'an API': [API, {}, 2],
    'a pulled HTTP server': [API, PULLED, 1],
    'a scheduler': [WORKER, { labels: { 'skein.expose': '' } }, 1],
    'writable data': [API, { container: { mounts } }, 1],
    'stop-first': [API, { update: { parallelism: 1 } }, 1],
    'no restart': [API, { task: { restart } }, 0],
    "Swarm's defaults": [API, { labels: { 'com.skein.defaults': 'swarm' } }, 1],
  };
  for (const [title, [inspect, variant, tasks]] of Object.entries(cases)) {
    const { fleet, old } = await draining(inspect, variant);
    assert.deepEqual([fleet.wanted.length, fleet.wanted.includes(old)], [tasks, tasks > 1], title);
  }
});

test('[SVC95] a start-first service keeps serving during a drain, despite an election, a cancelled drain or a second drain', async () => {
  const events: Record<string, (fleet: Fleet) => void> = {
    election: (fleet) => fleet.begin(),
    undone: (fleet) => fleet.setNode('n1', NodeStatusState.READY, ACTIVE),
    'second drain': (fleet) => {
      fleet.addNode('n3');
      fleet.setNode('n2', NodeStatusState.READY, DRAIN);
    },
  };
  for (const [title, happen] of Object.entries(events)) {
    const { fleet, old } = await draining(API);
    happen(fleet);
    for (let second = 0; second < 60; second += 1) {
      await fleet.pass(1000);
      assert.ok(fleet.running() > 0, title);
    }
    assert.deepEqual([awaitedPorts(fleet), fleet.wanted.includes(old)], [[80], false], title);
  }
});

test('[SVC122] a drain empties the node if the replacement finds no node', async () => {
  const { fleet, old } = await draining(API, {}, false);
  await fleet.pass(60_000);
  assert.deepEqual([fleet.wanted.length, fleet.wanted.includes(old)], [1, false]);
});

test('[SVC95] [SVC122] a task outlasts replacements that cannot get their image, until one can or its node is down', async () => {
  const mounts = [{ type: MountType.BIND, source: '/srv', target: '/data' }];
  for (const variant of [{}, PULLED, { container: { mounts } }])
    for (const ending of ['repair', 'down']) {
      const fleet = await running(API, variant);
      const old = fleet.wanted[0]!;
      fleet.addNode('n2');
      fleet.rejects = ({ nodeId }) => nodeId === 'n2';
      fleet.setNode('n1', NodeStatusState.READY, DRAIN);
      await fleet.pass(300_000);
      fleet.begin();
      await fleet.pass(600_000);
      assert.deepEqual([fleet.running(), fleet.wanted.includes(old)], [1, true], fleet.print());
      if (ending === 'repair') fleet.rejects = () => false;
      else fleet.setNode('n1', NodeStatusState.DOWN, DRAIN);
      await fleet.pass(ending === 'repair' ? 60_000 : 100);
      assert.deepEqual([fleet.wanted.length, fleet.wanted.includes(old)], [1, false], ending);
    }
});

test('[SVC95] a task that stops first never runs beside its replacement, after a slow pull or a cancelled drain', async () => {
  for (const availability of [DRAIN, ACTIVE]) {
    const fleet = await running(API, PULLED);
    const old = fleet.wanted[0]!;
    fleet.addNode('n2');
    fleet.prepares = false;
    fleet.setNode('n1', NodeStatusState.READY, DRAIN);
    await fleet.pass(300_000);
    assert.deepEqual([fleet.wanted.length, fleet.running()], [2, 1]);
    fleet.setNode('n1', NodeStatusState.READY, availability);
    fleet.prepares = true;
    fleet.wake();
    for (let step = 0; step < 200; step += 1) {
      await fleet.pass(100);
      assert.ok(fleet.running() <= 1, fleet.print());
    }
    assert.deepEqual([fleet.running(), fleet.wanted.includes(old)], [1, availability === ACTIVE]);
  }
});

test('[SVC124] a drain of a stop-first service keeps one replica running, and never exceeds the replica count', async () => {
  for (const hasElection of [false, true]) {
    const { fleet } = await draining(CACHE, { ...PULLED, mode: replicated(2n) });
    if (hasElection) fleet.begin();
    for (let second = 0; second < 80; second += 1) {
      assert.ok(fleet.running() > 0 && fleet.wanted.length === 2, fleet.print());
      await fleet.pass(1000);
    }
    const nodeIds = fleet.store.head((view) =>
      fleet.wanted.map((id) => view.tasks.get(id)?.nodeId),
    );
    assert.deepEqual([nodeIds, fleet.running()], [['n2', 'n2'], 2]);
  }
});

test('[SVC124] a drain stops the replica that it kept running if the replacements of the others find no node', async () => {
  const { fleet } = await draining(CACHE, { ...PULLED, mode: replicated(2n) }, false);
  await fleet.pass(20_000);
  assert.equal(fleet.running(), 0, fleet.print());
});

/**
 * The labels that control early health checks (DOC176), for each task that is meant to run, oldest
 * first.
 */
const trialsIn = (fleet: Fleet): (string | undefined)[] =>
  fleet.store.head((view) =>
    fleet.wanted
      .flatMap((id) => view.tasks.get(id) ?? [])
      .toSorted((a, b) => a.createdAtMs - b.createdAtMs)
      .map((row) => row.label(TRIAL_LABEL)),
  );

test("[DOC176] an update's first tasks get no early health checks if old tasks keep serving in the meantime", async () => {
  const cases: Record<string, readonly [InspectPorts, number, (string | undefined)[]]> = {
    'start-first': [API, 1, ['true', 'passed', 'passed']],
    'start-first, two at a time': [API, 2, ['true', 'true', 'passed']],
    'stop-first': [CACHE, 1, [undefined]],
    'stop-first, with further replicas': [CACHE, 1, ['true', 'passed', undefined]],
  };
  for (const [title, [inspect, parallelism, trials]] of Object.entries(cases)) {
    const mode = replicated(BigInt(trials.length));
    const update = { parallelism, order: inspect === API ? START_FIRST : STOP_FIRST };
    const variant = { ...(inspect === CACHE && PULLED), mode, update };
    const fleet = await running(inspect, variant);
    assert.deepEqual(trialsIn(fleet).filter(Boolean), [], title);
    for (const image of ['next', 'another']) {
      await deploy(fleet, image, variant);
      assert.deepEqual(trialsIn(fleet), trials, title);
    }
  }
});

test('[DOC176] a new leader knows that a task of the update has passed its health check at the normal interval', async () => {
  const update = { parallelism: 1, order: START_FIRST, delay: { seconds: 30 } };
  const variant = { mode: replicated(2n), update };
  const fleet = await running(API, variant);
  await deploy(fleet, 'next', variant);
  assert.equal(fleet.running('next'), 1, fleet.print());
  fleet.begin();
  await fleet.pass(30_000);
  assert.deepEqual(trialsIn(fleet), ['true', 'passed']);
});

test('[DOC176] a new version that would pass only an early health check replaces no old task', async () => {
  const variant = { mode: replicated(3n) };
  const fleet = await running(API, variant);
  const old = fleet.wanted;
  // The task would pass an early health check, but never one at Docker's normal interval.
  fleet.startMs = (row) => (isOnTrial(row.label(TRIAL_LABEL)) ? 900_000 : 1000);
  await deploy(fleet, 'late 0', variant);
  const [first, ...more] = fleet.wanted.filter((id) => !old.includes(id));
  assert.deepEqual([fleet.running('late 0'), more], [0, []]);
  fleet.endTask(first ?? assert.fail(), TaskState.FAILED);
  await fleet.pass(20_000);
  assert.equal(fleet.service?.updateStatus?.state, ROLLBACK_COMPLETED, fleet.print());
  assert.deepEqual(new Set(fleet.wanted), new Set(old));
});

test('[DOC176] replicas that an update adds serve only after a trial, and so do their replacements', async () => {
  const update = { parallelism: 1, order: START_FIRST };
  for (const isScaledLater of [false, true]) {
    const fleet = await running(API, { update });
    const old = fleet.wanted;
    fleet.startMs = (row) => (isOnTrial(row.label(TRIAL_LABEL)) ? 900_000 : 1000);
    const added = (): string[] =>
      fleet.store.head((view) => fleet.wanted.filter((id) => view.tasks.get(id)?.slot !== 1));
    const assertOnlyOldServes = async (when: string): Promise<void> => {
      await fleet.pass(20_000);
      assert.deepEqual(
        [fleet.running('good'), fleet.running('late 0'), added().length],
        [1, 0, 2],
        `${when}\n${fleet.print()}`,
      );
    };
    await deploy(fleet, 'late 0', { update, mode: replicated(isScaledLater ? 1n : 3n) });
    const stored = fleet.service ?? assert.fail();
    const scaled = updatedService(stored, specAfterScale(stored.spec, 3), stored.meta.version);
    if (isScaledLater) void fleet.store.update((tx) => tx.services.update(scaled));
    await assertOnlyOldServes('at first');
    fleet.begin();
    for (const id of added()) fleet.endTask(id, TaskState.FAILED);
    await assertOnlyOldServes('after a restart');
    for (const id of fleet.wanted) if (!old.includes(id)) fleet.endTask(id, TaskState.FAILED);
    await assertOnlyOldServes('after the update has failed');
    assert.equal(fleet.service?.updateStatus?.state, PAUSED);
  }
});

test('[DOC176] replicas that are added to a version that serves have no trial', async () => {
  const fleet = await running(API);
  await deploy(fleet, 'next', { mode: replicated(2n) });
  assert.deepEqual([fleet.running('next'), trialsIn(fleet)], [2, ['true', 'true']]);
  await deploy(fleet, 'next', { mode: replicated(3n) });
  assert.deepEqual(trialsIn(fleet), ['true', 'true', undefined]);
});

test('[DOC176] if an update continues after a failure, its next tasks get no early health checks', async () => {
  const failureAction = UpdateConfigFailureAction.CONTINUE;
  const update = { parallelism: 1, order: START_FIRST, failureAction, delay: { seconds: 30 } };
  const variant = { mode: replicated(2n), update };
  const fleet = await running(API, variant);
  const old = fleet.wanted;
  await deploy(fleet, 'next', variant);
  fleet.endTask(fleet.wanted.find((id) => !old.includes(id)) ?? assert.fail(), TaskState.FAILED);
  await fleet.pass(60_000);
  assert.deepEqual(trialsIn(fleet), ['true', 'true'], fleet.print());
});

test('[DOC176] the last batch of a stop-first update gets early health checks', async () => {
  const variant = { ...PULLED, mode: replicated(4n), update: { parallelism: 4 } };
  const fleet = await running(CACHE, variant);
  await deploy(fleet, 'next', variant);
  const onTrial = fleet.store.head((view) =>
    fleet.wanted.filter((id) => view.tasks.get(id)?.label(TRIAL_LABEL)),
  );
  assert.deepEqual([fleet.running('next'), onTrial.length], [4, 0]);
});

test('[SVC123] a start-first service on a drained node keeps serving through an update or rollback, and then leaves the node', async () => {
  for (const image of ['late 40000', 'crash 0', 'crash 3000']) {
    const { fleet, old } = await draining(API);
    await deploy(fleet, image);
    for (let second = 0; second < 60; second += 1) {
      assert.ok(fleet.running() > 0, `${image}\n${fleet.print()}`);
      await fleet.pass(1000);
    }
    assert.deepEqual([fleet.wanted.length, fleet.wanted.includes(old)], [1, false], image);
  }
});

test('[SVC123] an update does not block a drain if its new task finds no node or never runs', async () => {
  for (const hasSpare of [true, false]) {
    const { fleet, old } = await draining(API, {}, hasSpare);
    await deploy(fleet, 'late 900000');
    if (hasSpare) await fleet.pass(600_000);
    assert.deepEqual([fleet.wanted.length, fleet.wanted.includes(old)], [1, false]);
  }
});

test('[SVC119] a spec change is monitored as an update even if the only task crashes at the same moment', async () => {
  const variant = { update: { parallelism: 1 } };
  const fleet = await running(WORKER, variant);
  fleet.endTask(fleet.wanted[0]!, TaskState.FAILED);
  await deploy(fleet, 'crash 0', variant);
  assert.equal(fleet.service?.updateStatus?.state, PAUSED, fleet.print());
});
