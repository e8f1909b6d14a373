/** Which tasks the leader tells a node to continue with the files of earlier ones. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DEFAULTS_LABEL } from '../../../src/shared/model/compose-defaults.ts';
import { LABELS } from '../../../src/shared/model/labels/table.ts';
import { FACTS } from '../../../src/shared/model/nodes/facts.ts';
import { diskPlugin } from '../../../src/shared/model/nodes/disk-space.ts';
import { NodeSpecAvailability } from '../../../src/shared/wire/gen/specs.ts';
import {
  TaskState,
  UpdateConfigFailureAction,
  UpdateConfigUpdateOrder,
} from '../../../src/shared/wire/gen/types.ts';
import type { Options } from './cluster.ts';
import { MovingCluster } from './moving-cluster.ts';

const { ACTIVE, DRAIN } = NodeSpecAvailability;
const serviceLabels = { [DEFAULTS_LABEL]: 'compose' };
const APP = { serviceLabels, mounts: [] };

async function open(options: Options = APP, nodes = 3, historyLimit = 5) {
  const cluster = new MovingCluster(1n, nodes);
  for (const engine of cluster.engines) engine.plugins = [{ type: FACTS.runtime, name: 'docker' }];
  await cluster.open(historyLimit);
  /** By task ID: the task that first had its container's files. */
  const origins = new Map<string, string>();
  cluster.onStart = (engine, { task }) => {
    const from = task.annotations.labels[LABELS.restarts.key]
      ?.split(',')
      .find((id) => origins.has(id) && engine.containers.get(id)?.isRemoved === false);
    origins.set(task.id, origins.get(from ?? '') ?? task.id);
    if (JSON.stringify(task.spec.runtime).includes('broken'))
      cluster.world.after(100, () => engine.crash(engine.containers.get(task.id)!));
  };
  const deploy = async (changed: Options = {}) => {
    await cluster.deploy('app', { ...options, ...changed });
    await cluster.pass(40);
  };
  const running = () => {
    const [engine = assert.fail('nothing runs')] = cluster.runsOn('app');
    const container = engine.running.find(({ task }) => task.serviceAnnotations.name === 'app')!;
    return { engine, container, id: container.task.id };
  };
  const crash = () => running().engine.crash(running().container);
  const keepsFiles = async (change: () => unknown) => {
    const before = running().id;
    await change();
    await cluster.pass(60);
    assert.notEqual(running().id, before);
    return origins.get(running().id) === origins.get(before);
  };
  await deploy();
  return { cluster, deploy, running, crash, keepsFiles };
}

test("[SVC150] a task keeps its container's files after a crash, also beside emptier nodes and without a history", async () => {
  const { cluster, running, crash, keepsFiles } = await open(APP, 3, 0);
  const constraints = [`node.id==${running().engine.id}`];
  await cluster.deploy('busy', { mounts: [], replicas: 4, constraints });
  for (let i = 0; i < 7; i++) assert.equal(await keepsFiles(crash), true);
  const tasks = cluster.stage.store.view((view) =>
    view.tasks.byService(cluster.service('app')!.id),
  );
  assert.equal(tasks.length, 1);
});

test("[SVC150] a task keeps its container's files after a second failure before the next task has started", async () => {
  const { cluster, running, crash, keepsFiles } = await open(APP, 1, 0);
  const { engine } = running();
  const crashTwice = async () => {
    crash();
    const next = () => engine.containers.values().find((c) => c.status.state === TaskState.READY);
    while (next() === undefined) await cluster.world.pass(1);
    engine.crash(next()!);
  };
  assert.equal(await keepsFiles(crashTwice), true);
});

test("[SVC150] a task keeps its container's files after a reboot, in a replicated and a global service", async () => {
  for (const replicas of [1, 'global'] as const) {
    const { cluster, running, keepsFiles } = await open({ ...APP, replicas }, 1);
    const { engine } = running();
    const reboot = async () => {
      engine.shutDown();
      await cluster.pass(300);
      engine.isCutOff = false;
    };
    assert.equal(await keepsFiles(reboot), true);
  }
});

test("[SVC150] a task loses its container's files in an update, and in a crash with Swarm's defaults", async () => {
  const { deploy, crash, keepsFiles } = await open();
  assert.equal(await keepsFiles(() => deploy({ image: 'next' })), false);
  assert.equal(await keepsFiles(crash), true);
  assert.equal(await keepsFiles(() => deploy()), false);
  const swarm = await open({ mounts: [] }, 1);
  assert.equal(await swarm.keepsFiles(swarm.crash), false);
});

test('[SVC150] a task keeps its files if it has outlived a failed update', async () => {
  const update = {
    order: UpdateConfigUpdateOrder.START_FIRST,
    failureAction: UpdateConfigFailureAction.ROLLBACK,
    parallelism: 1,
  };
  const { deploy, running, crash, keepsFiles } = await open({ ...APP, update });
  const { id } = running();
  await deploy({ image: 'broken' });
  assert.equal(running().id, id);
  assert.equal(await keepsFiles(crash), true);
});

test('[SVC150] a slot that has run elsewhere does not return to its old files', async () => {
  const { cluster, running, keepsFiles } = await open(APP, 2);
  const first = running().engine.id;
  const thereAndBack = async () => {
    await cluster.setNode(first, { availability: DRAIN });
    await cluster.pass(60);
    await cluster.setNode(first, { availability: ACTIVE });
    await cluster.setNode(running().engine.id, { availability: DRAIN });
  };
  assert.equal(await keepsFiles(thereAndBack), false);
  assert.equal(running().engine.id, first);
});

test('[SVC150] each replica returns to its own node, unless that has a full disk', async () => {
  const { cluster } = await open({ ...APP, replicas: 2 });
  const nodesAfterCrash = async () => {
    for (const engine of cluster.runsOn('app')) engine.crash(engine.running[0]!);
    await cluster.pass(60);
    return cluster.where('app');
  };
  const before = cluster.where('app');
  assert.deepEqual(await nodesAfterCrash(), before);
  await cluster.write((tx) => {
    const node = tx.nodes.get(before[0]!)!;
    const engine = node.description!.engine!;
    const plugins = [...engine.plugins, diskPlugin({ kind: 'docker', full: true })];
    tx.nodes.update({
      ...node,
      description: { ...node.description!, engine: { ...engine, plugins } },
    });
  });
  assert.equal((await nodesAfterCrash()).filter((id) => id !== before[0]).length, 2);
});
