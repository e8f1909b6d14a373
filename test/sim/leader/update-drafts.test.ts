/** Early placement of an update's tasks, compared with a leader that places tasks after their creation. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { InspectPorts } from '../../../src/main/orchestration/leader/services/predecessors.ts';
import { TRIAL_LABEL } from '../../../src/shared/model/services/succession.ts';
import { timestampOf } from '../../../src/shared/model/time.ts';
import { Service, type Task } from '../../../src/shared/wire/gen/objects.ts';
import { InspectPortsResponse } from '../../../src/shared/wire/gen/routes.ts';
import type { ServiceSpec } from '../../../src/shared/wire/gen/specs.ts';
import {
  MountType,
  PortConfigPublishMode,
  TaskState,
  UpdateConfigUpdateOrder,
} from '../../../src/shared/wire/gen/types.ts';
import type { Init } from '../../../src/shared/wire/runtime.ts';
import { RUNS_LONG } from '../../support/long.ts';
import { Lab, NODES, ONE_CPU, times, WIDE } from './draft-lab.ts';

const { NEW, ASSIGNED, RUNNING, SHUTDOWN, FAILED } = TaskState;
const START_FIRST = {
  parallelism: 2,
  order: UpdateConfigUpdateOrder.START_FIRST,
  monitor: { nanos: 1 },
};

type Variant = Init<ServiceSpec> & { readonly replicas: number };

/** Creates or updates the service `web`. Each version replaces the tasks of the others. */
async function apply(lab: Lab, version: number, { replicas, ...more }: Variant): Promise<void> {
  const runtime = { case: 'container', value: { image: 'web' } } as const;
  const service = Service.create({
    id: 'web',
    specVersion: { index: version },
    spec: {
      update: { parallelism: 2 },
      ...more,
      annotations: { name: 'web', ...more.annotations },
      mode: { case: 'replicated', value: { replicas: BigInt(replicas) } },
      task: { runtime, ...WIDE, ...more.task, forceUpdate: version },
    },
  });
  const { spec, specVersion } = service;
  await lab.write((tx) => {
    const old = tx.services.get('web');
    if (old === undefined) tx.services.create(service);
    else tx.services.update({ ...old, spec, specVersion, updateStatus: undefined });
  });
}

/** Plays the workers: each placed task reaches its desired state with one report. */
async function work(lab: Lab): Promise<void> {
  for (let round = 0; round < 30; round += 1) {
    await lab.pass(200);
    const timestamp = timestampOf(lab.env.nowMs());
    const tasks = lab.tasks('web');
    await lab.write((tx) => {
      for (const { id, status, desiredState } of tasks) {
        const state = desiredState > SHUTDOWN ? SHUTDOWN : desiredState;
        if (status.state >= ASSIGNED && status.state < state)
          tx.tasks.patch(id, { status: { ...status, state, timestamp } });
      }
    });
  }
}

/** The old tasks of odd and even slots listen on different ports. */
async function running(variant: Variant, isEarly = true): Promise<Lab> {
  const inspectPorts: InspectPorts = async (_nodeId, { taskId }) => {
    const slot = lab.store.head((view) => view.tasks.get(taskId)?.slot) ?? assert.fail();
    return InspectPortsResponse.create({ ports: [80 + (slot % 2)] });
  };
  const lab: Lab = await Lab.start(isEarly, { inspectPorts });
  await apply(lab, 1, variant);
  await work(lab);
  lab.created.length = 0;
  return lab;
}

const replacementsIn = (lab: Lab): Task[] =>
  lab.tasks('web').filter(({ specVersion }) => specVersion?.index === 2);

test('[SVC104] an update takes six writes for each task, and creates a wave node by node', async () => {
  const variant = { replicas: 12, update: { parallelism: 6 } };
  for (const isEarly of [true, false]) {
    const lab = await running(variant, isEarly);
    let writes = 0;
    lab.store.watch(({ changes }) => {
      writes += changes.filter(({ kind }) => kind === 'task').length;
    });
    await apply(lab, 2, variant);
    await work(lab);
    assert.equal(writes / variant.replicas, isEarly ? 6 : 8);
    if (!isEarly) continue;
    const nodes = lab.created.slice(0, 6).map(({ nodeId }) => nodeId);
    assert.deepEqual(nodes, [...Map.groupBy(nodes, (id) => id).values()].flat());
  }
});

const HOST_PORT = { targetPort: 80, publishedPort: 80, publishMode: PortConfigPublishMode.HOST };
const VOLUME = { type: MountType.VOLUME, source: 'data', target: '/data' };
const COMPOSE = { labels: { 'com.skein.defaults': 'compose' } };

/** With the number of replacements that are created with their node. */
const CASES: Record<string, readonly [Variant, early: number, change?: Partial<Variant>]> = {
  'stop-first': [{ replicas: 7 }, 7],
  'one at a time': [{ replicas: 4, update: { parallelism: 1 } }, 4],
  'all at once': [{ replicas: 7, update: { parallelism: 0 } }, 7],
  'start-first': [{ replicas: 7, update: START_FIRST }, 7],
  'fewer replicas': [{ replicas: 8 }, 4, { replicas: 4 }],
  'a new published port': [{ replicas: 4 }, 4, { endpoint: { ports: [{ targetPort: 80 }] } }],
  'a host port on every node': [{ replicas: 3, endpoint: { ports: [HOST_PORT] } }, 0],
  'a host port and a free node': [{ replicas: 2, endpoint: { ports: [HOST_PORT] } }, 1],
  'reservations that fill the nodes': [{ replicas: 6, task: ONE_CPU }, 0],
  'reservations that leave room': [{ replicas: 4, task: ONE_CPU }, 4],
  'a replica limit': [{ replicas: 3, task: { placement: { maxReplicas: 1 } } }, 0],
  successions: [{ replicas: 4, annotations: COMPOSE }, 4],
};

for (const [title, [variant, early, change]] of Object.entries(CASES)) {
  test(`[SVC104] [PL83] drafts do not change where replacements run: ${title}`, async () => {
    const outcomes = [];
    for (const isEarly of [true, false]) {
      const lab = await running(variant);
      await lab.elect(isEarly);
      // The threads answer sooner than earlier writes commit.
      lab.commitMs = 20;
      const next = { ...variant, ...change };
      await apply(lab, 2, next);
      await work(lab);
      const tasks = replacementsIn(lab);
      assert.deepEqual(
        tasks.map(({ status }) => status.state),
        times(next.replicas, RUNNING),
      );
      const placed = lab.createdAs('web').filter((state) => state === ASSIGNED);
      assert.equal(placed.length, isEarly ? early : 0);
      assert.deepEqual(lab.warnings, []);
      lab.assertNoLeak();
      outcomes.push(
        tasks.map(({ nodeId, annotations, endpoint }) => [nodeId, annotations.labels, endpoint]),
      );
    }
    assert.deepEqual(outcomes[0], outcomes[1]);
  });
}

test("[SVC104] [SVC92] each replacement is created with its own predecessor's ports", async () => {
  const variant = { replicas: 4, annotations: COMPOSE };
  const lab = await running(variant);
  await apply(lab, 2, variant);
  await work(lab);
  const labels = replacementsIn(lab).map(({ annotations }) => annotations.labels);
  assert.deepEqual(
    labels.map((each) => each['com.skein.succession.ports']),
    ['81', '80', '81', '80'],
  );
  assert.equal(labels.filter((each) => TRIAL_LABEL in each).length, 2);
});

test('[SVC104] a slot that is restarted while its draft waits gets no second task', async () => {
  const variant = { replicas: 2 };
  const lab = await running(variant);
  const { id } = lab.tasks('web')[0] ?? assert.fail();
  lab.threads.get('placement')?.hang(1000);
  await apply(lab, 2, variant);
  await lab.pass(100);
  await lab.write((tx) => tx.tasks.patch(id, { state: FAILED }));
  await work(lab);
  assert.deepEqual(lab.createdAs('web'), [NEW, ASSIGNED]);
  lab.assertNoLeak();
});

test('[PL83] [SVC85] an old task counts again when the draft of its successor is released', async () => {
  const lab = await running({ replicas: 2 });
  lab.threads.get('allocator')?.hang(500);
  await apply(lab, 2, { replicas: 2 });
  await lab.pass(100);
  await apply(lab, 1, { replicas: 2 });
  await work(lab);
  await apply(lab, 1, { replicas: 3 });
  await work(lab);
  assert.deepEqual(
    lab
      .tasks('web')
      .map(({ nodeId }) => nodeId)
      .toSorted(),
    NODES,
  );
  lab.assertNoLeak();
});

test('[PL83] repeated deploys of two replicas on three hosts never end with both on one', async () => {
  const lab = await Lab.start();
  // The order and the parallelism repeat after twelve updates.
  for (let version = 1; version <= (RUNS_LONG ? 51 : 13); version += 1) {
    const order = version % 4 === 0 ? UpdateConfigUpdateOrder.STOP_FIRST : START_FIRST.order;
    const update = { order, parallelism: version % 3, monitor: { seconds: 1 } };
    await apply(lab, version, { replicas: 2, update });
    await work(lab);
    const tasks = lab.tasks('web').filter(({ status }) => status.state === RUNNING);
    assert.deepEqual(
      tasks.map(({ specVersion }) => specVersion?.index),
      [version, version],
    );
    assert.notEqual(tasks[0]?.nodeId, tasks[1]?.nodeId, `version ${version}`);
    // Other services join the replicas, so that the third host attracts both of the next version.
    for (const { nodeId } of tasks) {
      const placement = { constraints: [`node.id==${nodeId}`] };
      await lab.service(`other-${version}-${nodeId}`, 2, { placement });
    }
    await lab.pass(200);
  }
});

test("[SVC83] a replacement with a volume has no draft, and gets the volume's node", async () => {
  const runtime = { case: 'container', value: { image: 'db', mounts: [VOLUME] } } as const;
  const variant = { replicas: 1, task: { runtime } };
  const lab = await running(variant);
  const { id, nodeId } = lab.tasks('web')[0] ?? assert.fail();
  // These workers report no volumes, so the leader would not start the task.
  await lab.write((tx) => tx.tasks.patch(id, { desiredState: RUNNING, state: RUNNING }));
  await apply(lab, 2, variant);
  await lab.pass(200);
  assert.deepEqual(lab.createdAs('web'), [NEW]);
  assert.equal(replacementsIn(lab)[0]?.nodeId, nodeId);
});
