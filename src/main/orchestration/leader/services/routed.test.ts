import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withRoutedDefaults } from '../../../../shared/model/services/routed-updates.ts';
import { Network } from '../../../../shared/wire/gen/objects.ts';
import { type ContainerSpec, ServiceSpec } from '../../../../shared/wire/gen/specs.ts';
import {
  MountType,
  PortConfigPublishMode,
  TaskState,
  UpdateStatusUpdateState,
} from '../../../../shared/wire/gen/types.ts';
import type { Init } from '../../../../shared/wire/runtime.ts';
import { Fleet } from './testing/fleet.ts';
import { replicated } from './testing/words.ts';

type Variant = Init<ServiceSpec> & { container?: Init<ContainerSpec>; port?: number };

async function deploy(
  fleet: Fleet,
  image: string,
  { container, port = 80, ...more }: Variant = {},
) {
  const spec = ServiceSpec.create({
    ...more,
    annotations: { name: 'web', labels: { 'com.skein.route.0': `shop.test:${port}` } },
    mode: replicated(1n),
    task: { ...more.task, runtime: { case: 'container', value: { image, ...container } } },
  });
  void fleet.apply(image, withRoutedDefaults(spec));
  await fleet.pass(20_000);
}

test('[SVC70] the old task of a routed service keeps running through every kind of failed update', async () => {
  const fleet = new Fleet();
  await deploy(fleet, 'good');
  const { wanted } = fleet;
  for (const image of ['crash 0', 'crash 3000', 'done 3000', 'reject']) {
    await deploy(fleet, image);
    assert.deepEqual(fleet.wanted, wanted, image);
    assert.equal(fleet.service?.updateStatus?.state, UpdateStatusUpdateState.ROLLBACK_COMPLETED);
  }
});

test('[SVC98] a new task that fails while the old one still runs causes a rollback, whatever failure time its node reports', async () => {
  const fleet = new Fleet();
  await deploy(fleet, 'good');
  const { wanted } = fleet;
  await deploy(fleet, 'late 17000');
  assert.equal(fleet.running(), 2);
  const fresh = fleet.wanted.find((id) => !wanted.includes(id)) ?? assert.fail();
  fleet.endTask(fresh, TaskState.FAILED, fleet.env.nowMs() + 4000);
  await fleet.pass(20_000);
  assert.deepEqual(fleet.wanted, wanted);
  assert.equal(fleet.service?.updateStatus?.state, UpdateStatusUpdateState.ROLLBACK_COMPLETED);
});

test('[SVC70] old and new tasks do not run at the same time if they cannot share their data, port or device', async () => {
  const bind = { type: MountType.BIND, source: '/srv', target: '/data' };
  const cases: readonly (readonly [Variant, tasks: number])[] = [
    [{ container: { mounts: [{ ...bind, readonly: true }] } }, 2],
    [{ container: { mounts: [bind] } }, 1],
    [{ container: { labels: { 'com.skein.host.device./dev/a': 'rwm:/dev/a' } } }, 1],
    [{ endpoint: { ports: [{ targetPort: 1, publishMode: PortConfigPublishMode.HOST }] } }, 1],
    [{ task: { networks: [{ target: 'h' }] } }, 1],
    [{ update: { parallelism: 1 } }, 1],
  ];
  for (const [variant, tasks] of cases) {
    const fleet = new Fleet();
    void fleet.store.update((tx) =>
      tx.networks.create(Network.create({ id: 'h', spec: { annotations: { name: 'host' } } })),
    );
    await deploy(fleet, 'good', variant);
    assert.equal(fleet.running(), 1);
    await deploy(fleet, 'late 900000', variant);
    assert.equal(fleet.wanted.length, tasks, JSON.stringify(variant));
  }
});

test('[SVC98] a failed update of a routed service is also rolled back if it had to stop the old task first', async () => {
  const mounts = [{ type: MountType.BIND, source: '/srv', target: '/data' }];
  const ports = [{ targetPort: 1, publishMode: PortConfigPublishMode.HOST }];
  for (const variant of [{ container: { mounts } }, { endpoint: { ports } }]) {
    const fleet = new Fleet(1n, 1);
    let runningMax = 0;
    fleet.store.watch(() => {
      const rows = fleet.store.view((view) => view.tasks.byService('web'));
      const running = rows.filter(({ state }) => state === TaskState.RUNNING);
      runningMax = Math.max(runningMax, running.length);
    });
    await deploy(fleet, 'good', variant);
    await deploy(fleet, 'crash 1000', variant);
    assert.equal(fleet.service?.updateStatus?.state, UpdateStatusUpdateState.ROLLBACK_COMPLETED);
    assert.equal(fleet.running('good'), 1);
    assert.equal(runningMax, 1);
  }
});

test("[SVC71] changing a route's port replaces a task that still waits for its port, but no running task", async () => {
  const fleet = new Fleet();
  await deploy(fleet, 'good');
  const [old] = fleet.wanted;
  await deploy(fleet, 'good', { port: 81 });
  assert.deepEqual(fleet.wanted, [old]);
  await deploy(fleet, 'late 900000', { port: 81 });
  const before = fleet.wanted;
  await deploy(fleet, 'late 900000', { port: 82 });
  assert.equal(fleet.wanted.length, 2);
  assert.deepEqual(
    fleet.wanted.filter((id) => before.includes(id)),
    [old],
  );
});
