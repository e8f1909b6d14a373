import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { deployStack } from '../../../shared/client/deploy/testing/deploy.ts';
import { drainNode, rollbackService, scaleService } from '../../../shared/client/operator.ts';
import { isStopped } from '../../../shared/model/stopped.ts';
import { containerOf } from '../../../shared/spec/edit.ts';
import { readCompose, withFiles } from '../../../shared/stack/testing/compose.ts';
import { Node, Task } from '../../../shared/wire/gen/objects.ts';
import { NodeSpecAvailability } from '../../../shared/wire/gen/specs.ts';
import { TaskState } from '../../../shared/wire/gen/types.ts';
import { ExitCode } from '../../cli/command-error.ts';
import { withCluster } from '../../cli/connection.ts';
import { openControlSocket } from '../../cli/testing/control-socket.ts';
import { fails, json, lines, run, socket, specOf, useCluster } from '../testing/typed.ts';

const stored = (name: string, { store } = socket) =>
  store.view((view) => view.services.byName(name)) ?? assert.fail();

const create = (name: string, ...flags: string[]) =>
  run('service:create', ['-d', '--name', name, ...flags, 'nginx:1']);

const imagesOf = (name: string) =>
  [specOf(name), stored(name).previousSpec].map((spec) => spec && containerOf(spec).image);

describe('stop, start and restart', () => {
  useCluster();

  for (const [name, flags] of [
    ['three', ['--replicas', '3']],
    ['everywhere', ['--mode', 'global']],
    ['constrained', ['--mode', 'global', '--constraint', 'node.role==manager']],
  ] as const) {
    test(`[CTL100] stop and start keep the spec and the rollback target: ${name}`, async () => {
      await create(name, ...flags);
      await run('service:update', ['-d', '--image', 'nginx:2', name]);
      const { id, spec, previousSpec } = stored(name);
      assert.deepEqual(await json('service:stop', name, id), [{ id, name, changed: true }]);
      assert.match((await lines('service:ls', '-f', `name=${name}`))[1] ?? '', /0\/0 \(stopped\)/);
      assert.equal(
        (await run('service:stop', [name])).stderr,
        `Service ${name} is already stopped\n`,
      );
      assert.deepEqual(await lines('service:start', '-d', name), [name]);
      assert.deepEqual([specOf(name), stored(name).previousSpec], [spec, previousSpec]);
      assert.deepEqual(await json('service:start', '-d', name), [{ id, name, changed: false }]);
    });
  }

  test('[CTL101] updates and rollbacks leave a service stopped, and never roll back to a stop', async () => {
    await create('idle', '--replicas', '3');
    await run('service:stop', ['idle']);
    await run('service:update', ['-d', '--image', 'nginx:2', 'idle']);
    await run('service:rollback', ['-d', 'idle']);
    assert.deepEqual(imagesOf('idle'), ['nginx:1', 'nginx:2']);
    assert.equal(isStopped(specOf('idle')), true);
    await run('service:restart', ['-d', 'idle']);
    await run('service:rollback', ['-d', 'idle']);
    assert.deepEqual(imagesOf('idle'), ['nginx:2', 'nginx:1']);
    assert.deepEqual(specOf('idle').mode?.value, { replicas: 3n });
  });

  test('[CTL101] scaling and deploying start a stopped service', async () => {
    await create('scaled', '--replicas', '3');
    await run('service:stop', ['scaled']);
    await run('service:scale', ['-d', 'scaled=2']);
    assert.deepEqual(specOf('scaled').annotations.labels, {});
    const file = 'services: { web: { image: "nginx:1", x-skein: { rebalance: auto } } }';
    const deploy = () =>
      withCluster(socket.path, (cluster) =>
        deployStack(cluster, readCompose([file], withFiles({}))),
      );
    const name = (await deploy()).services[0]?.name ?? '';
    const before = specOf(name);
    assert.equal(before.annotations.labels['com.skein.rebalance'], 'auto');
    await run('service:stop', [name]);
    await deploy();
    assert.deepEqual([specOf(name), stored(name).previousSpec], [before, undefined]);
  });

  test('[CTL102] an unknown name refuses the whole command', async () => {
    await create('job', '--mode', 'replicated-job');
    await create('beside');
    await fails('service:stop', ['beside', 'nothing'], /^service nothing not found/);
    await fails('service:start', ['job'], /skein service restart job/);
    await assert.rejects(run('service:restart', []), { exitCode: ExitCode.USAGE });
    assert.equal(isStopped(specOf('beside')), false);
    await run('service:restart', ['-d', 'job']);
    assert.equal(stored('job').jobStatus?.jobIteration.index, 1);
  });

  test('[SVC73] stopping a job starts no run, and a scheduled one starts without its stopped run', async () => {
    await create('import', '--mode', 'replicated-job');
    await create('report', '--mode', 'replicated-job', '--schedule', '@daily');
    await run('service:restart', ['-d', 'report']);
    const jobs = ['import', 'report'];
    const runs = () => jobs.map((name) => stored(name).jobStatus);
    const before = runs();
    const { stderr } = await run('service:stop', ['import', 'report']);
    assert.match(stderr, /^Job report skips its scheduled runs until "skein service start report"/);
    assert.deepEqual([runs(), isStopped(specOf('import'))], [before, true]);
    await run('service:start', ['-d', 'import', 'report']);
    assert.deepEqual(
      runs().map((status) => [status?.jobIteration.index, status?.lastExecution !== undefined]),
      [
        [1, true],
        [2, false],
      ],
    );
  });

  test('stop waits for tasks that still run, except on nodes that are down', async () => {
    await create('slow');
    const serviceId = stored('slow').id;
    await socket.store.update((tx) => {
      for (const nodeId of ['node1', 'node2']) {
        const states = { desiredState: TaskState.REMOVE, status: { state: TaskState.RUNNING } };
        tx.tasks.create(Task.create({ id: `on${nodeId}`, serviceId, nodeId, ...states }));
      }
    });
    await assert.rejects(run('service:stop', ['--timeout', '1ms', 'slow']), {
      exitCode: ExitCode.TIMEOUT,
      message: 'service slow did not stop in time: 1 of its tasks remain',
    });
    const stopping = run('service:stop', ['slow']);
    await socket.store.update((tx) => tx.tasks.remove('onnode1'));
    await stopping;
  });

  test('under an older manager everything but stop works', async () => {
    await using old = await openControlSocket({
      hasOperator: false,
      nodes: [Node.create({ id: 'n' })],
      operations: {
        ListFeatures: () => ({
          managers: [
            { nodeId: 'm', name: 'm', leader: true, engine: false, error: '', features: [] },
          ],
        }),
      },
    });
    await run('service:create', ['-d', '--name', 'web', 'nginx:1'], undefined, old);
    await run('service:restart', ['-d', 'web'], undefined, old);
    const { id, spec } = stored('web', old);
    assert.equal(spec.task.forceUpdate, 1);
    await assert.rejects(run('service:stop', ['web'], undefined, old), /upgrade all managers/);
    await assert.rejects(run('rebalance', [], undefined, old), /upgrade all managers/);
    await withCluster(old.path, async (cluster) => {
      const { service } = await scaleService(cluster, id, 4);
      assert.deepEqual(service.spec.mode?.value, { replicas: 4n });
      assert.equal((await rollbackService(cluster, id)).service.spec.task.forceUpdate, 0);
      const { node } = await drainNode(cluster, 'n');
      assert.equal(node.spec.availability, NodeSpecAvailability.DRAIN);
    });
  });
});
