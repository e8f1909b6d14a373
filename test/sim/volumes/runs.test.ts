/** One-off commands beside a service with a volume. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withVolumes } from '../../../src/main/cli/exec/run-volumes.ts';
import { NamedVolume } from '../../../src/shared/wire/gen/volumes.ts';
import { CAN_RUN, planRun } from '../../../src/main/orchestration/leader/runs/spec.ts';
import { CreateRunRequest } from '../../../src/shared/wire/gen/runs.ts';
import { NodeSpecAvailability } from '../../../src/shared/wire/gen/specs.ts';
import { MovingCluster } from './moving-cluster.ts';

async function run(cluster: MovingCluster, id = 'a') {
  const request = CreateRunRequest.create({ serviceId: cluster.service('db')?.id ?? '' });
  const { spec, readOnly } = cluster.stage.store.view((view) => planRun(view, request, id));
  await cluster.during(cluster.stage.leader().control.ask('operator', 'CreateService', { spec }));
  await cluster.pass(10);
  return { name: spec.annotations.name, readOnly };
}

test('[RUN2] a run writes to the volume only if nothing else does, and then the service waits', async () => {
  const cluster = await MovingCluster.withDb();
  const home = cluster.where();
  const reader = await run(cluster);
  assert.deepEqual([reader.readOnly, cluster.where(reader.name)], [['/data'], home]);
  await cluster.deploy('db', { replicas: 0 });
  await cluster.pass(20);
  const writer = await run(cluster, 'b');
  assert.deepEqual([writer.readOnly, cluster.where(writer.name)], [[], home]);
  assert.deepEqual((await run(cluster, 'c')).readOnly, ['/data']);
  await cluster.deploy('db');
  await cluster.pass(100);
  assert.match(cluster.errorOf(), /db-run-b may still be writing/);
  await cluster.remove(writer.name);
  await cluster.pass(30);
  assert.deepEqual(cluster.where(), home);
});

test("[RUN7] a run on set-aside data is not tied to the node of its service's task", async () => {
  const cluster = await MovingCluster.withDb();
  const nodeId = [...cluster.runners.keys()].find((id) => id !== cluster.home().engine.id) ?? '';
  const setAside = [{ directory: 'former', place: { nodeId } }];
  const volumes = [NamedVolume.create({ name: 'data', record: { setAside } })];
  const spec = withVolumes(cluster.service('db')!.spec, ['data.skein-former:/data'], volumes);
  const planned = cluster.stage.store.view((view) =>
    planRun(view, CreateRunRequest.create({ spec }), 'a'),
  );
  assert.deepEqual(planned.spec.task.placement?.constraints, [`node.id==${nodeId}`, CAN_RUN]);
});

test('[RUN4] [RUN5] a move is refused during a run; a drain ends the run, which leaves nothing', async () => {
  const cluster = await MovingCluster.withDb();
  const home = cluster.home();
  const { name } = await run(cluster);
  await assert.rejects(cluster.move(), /one-off command db-run-a/);
  await cluster.setNode(home.engine.id, { availability: NodeSpecAvailability.DRAIN });
  await cluster.until('the run is removed', () => {
    assert.ok(cluster.wanted(name).every(({ nodeId }) => nodeId === home.engine.id));
    return cluster.service(name) === undefined;
  });
  await cluster.settle();
  assert.notEqual(cluster.home(), home);
  assert.deepEqual(cluster.record().users, [{ service: 'db', slot: 1 }]);
});

test('[RUN4] a run on a lost node is not repeated, and a new one says where the data is', async () => {
  const cluster = await MovingCluster.withDb();
  const { name } = await run(cluster);
  const [task] = cluster.wanted(name);
  cluster.home().engine.isCutOff = true;
  await cluster.until('the run is removed', () => {
    assert.ok(cluster.wanted(name).every(({ id }) => id === task?.id));
    return cluster.service(name) === undefined;
  });
  await assert.rejects(run(cluster), /volume data, which is on node n\d \(down/);
});
