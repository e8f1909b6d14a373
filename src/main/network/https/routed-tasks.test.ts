import assert from 'node:assert/strict';
import { test } from 'node:test';
import { UpdateConfigUpdateOrder } from '../../../shared/wire/gen/types.ts';
import { Fleet } from '../../orchestration/leader/services/testing/fleet.ts';
import { replicated } from '../../orchestration/leader/services/testing/words.ts';
import { edgeBackends } from './testing/backends.ts';
import { edgeServices, routedServices } from './core/edge-index.ts';
import { RoutedTasks } from './routed-tasks.ts';

async function deploy(fleet: Fleet, image: string, routes: readonly string[]): Promise<void> {
  const labels = Object.fromEntries(routes.map((text, at) => [`com.skein.route.${at}`, text]));
  const update = { order: UpdateConfigUpdateOrder.START_FIRST, monitor: { seconds: 60 } };
  void fleet.apply(image, { annotations: { name: 'web', labels }, mode: replicated(1n), update });
  await fleet.pass(10_000);
}

test('[EDG62] only a task that is being replaced keeps the old port, and only for the same routes', async () => {
  for (const [image, routes, expected] of [
    ['b', ['shop.test:81'], ['new 81>81', 'old 81>80']],
    ['a', ['shop.test:81'], ['old 81>81']],
    ['b', ['shop.test:81', 'other.test:81'], ['new 81>81', 'old 81>81']],
  ] as const) {
    const fleet = new Fleet();
    await deploy(fleet, 'a', ['shop.test:80']);
    const [old] = fleet.wanted;
    await deploy(fleet, image, routes);
    const { services } = fleet.store.head((view) =>
      edgeBackends(edgeServices(routedServices(view), view), view),
    );
    const tasks = new RoutedTasks();
    tasks.setServices(services);
    const address = { host: '127.0.0.1', mapped: [] };
    tasks.open(fleet.wanted.map((taskId) => ({ taskId, serviceId: 'web', ports: [], address })));
    const targets = tasks
      .targets()
      .map(({ taskId, target, port }) => `${taskId === old ? 'old' : 'new'} ${target}>${port}`);
    assert.deepEqual(targets.toSorted(), expected);
  }
});
