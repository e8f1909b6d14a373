import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { METRICS_PORT_LABEL } from '../../../shared/model/monitoring/metrics.ts';
import { Code } from '../../../shared/rpc/errors.ts';
import { Node, Service, Task } from '../../../shared/wire/gen/objects.ts';
import { NodeStatusState, TaskState } from '../../../shared/wire/gen/types.ts';
import { AccessResponse } from '../../../shared/wire/gen/access.ts';
import { nodeAccess } from '../../workloads/exec/node.ts';
import { linked } from '../../cluster/link/testing/linked.ts';
import { clock, open } from '../../cluster/store/testing/store-kit.ts';
import type { Store } from '../../cluster/store/transaction.ts';
import { addServices } from './cluster-series.ts';
import { Samples } from './families.ts';
import { listTargets } from './targets.ts';
import { TaskScrapes } from './task-scrapes.ts';

const { RUNNING, SHUTDOWN, PENDING, PREPARING, FAILED } = TaskState;

/** The nodes `a` and `b` share a host name, and `b` is down. Each task is newer than the one before. */
async function cluster(
  ...tasks: readonly (readonly [
    slot: number,
    node: string,
    state: TaskState,
    desired?: TaskState,
  ])[]
): Promise<Store> {
  const { store } = open();
  await store.update((tx) => {
    for (const [id, state] of [
      ['a', NodeStatusState.READY],
      ['b', NodeStatusState.DOWN],
    ] as const) {
      tx.nodes.create(Node.create({ id, description: { hostname: 'host' }, status: { state } }));
    }
    const annotations = { name: 'web', labels: { [METRICS_PORT_LABEL]: '80' } };
    const mode = { case: 'replicated', value: { replicas: 4n } } as const;
    tx.services.create(Service.create({ id: 'web', spec: { annotations, mode } }));
  });
  for (const [at, [slot, nodeId, state, desiredState = RUNNING]] of tasks.entries()) {
    clock.nowMs += 1000;
    const task = { id: `t${at}`, serviceId: 'web', slot, nodeId, desiredState, status: { state } };
    await store.update((tx) => tx.tasks.create(Task.create(task)));
  }
  return store;
}

test('[MET1] a task on a node that is down does not count as running, and history does not count', async () => {
  const store = await cluster(
    [1, 'a', RUNNING],
    [1, 'a', FAILED, SHUTDOWN],
    [2, 'b', RUNNING],
    [3, 'b', RUNNING, SHUTDOWN],
    [3, '', PENDING],
    [4, 'a', PREPARING],
  );
  const samples = new Samples();
  await addServices(samples, store, '');
  const lines = samples
    .families()
    .flatMap((family) =>
      family.samples.map(({ labelValues, value }) => `${labelValues.at(-1)}=${value}`),
    );
  assert.deepEqual(lines, ['pending=1', 'starting=1', 'running=1', 'unknown=1', '=4']);
});

test('[MET3] targets differ, even with two tasks in a slot and two nodes of one name', async () => {
  const store = await cluster(
    [1, 'a', RUNNING],
    [1, 'a', RUNNING],
    [1, 'a', PREPARING],
    [2, 'b', RUNNING],
  );
  const targets = await listTargets(store, { get: () => undefined }, '');
  assert.deepEqual(
    targets.map(({ kind, id, labels }) => `${kind} ${id} ${labels['instance']}`).toSorted(),
    ['cluster  cluster', 'node a host-a', 'node b host-b', 'task t1 web.1', 'task t3 web.2'],
  );
});

test('[MET4] scrapes of a node are limited in number, size and time, also when nobody reads them', async (t) => {
  const store = await cluster([1, 'a', RUNNING]);
  await using bench = await linked({});
  const endless = nodeAccess(async function* () {
    for (;;)
      yield await nextTurn(
        AccessResponse.encode(AccessResponse.create({ data: new Uint8Array(1000) })),
      );
  });
  await bench.add('a', [endless]);
  const limits = { bytes: 5000, timeoutMs: 600_000, perNode: 1 };
  const reader = { signal: t.signal, write: (): Promise<void> => Promise.resolve() };
  const tooLong = { code: Code.RESOURCE_EXHAUSTED, message: /limit of 5000 bytes/ };
  await assert.rejects(new TaskScrapes(store, bench.links, limits).scrape('t0', reader), tooLong);

  const scrapes = new TaskScrapes(store, bench.links, { ...limits, timeoutMs: 200 });
  const stalled = { signal: t.signal, write: (): Promise<void> => new Promise(() => {}) };
  for (let round = 0; round < 2; round += 1) {
    const late = assert.rejects(scrapes.scrape('t0', stalled), { code: Code.DEADLINE_EXCEEDED });
    await assert.rejects(scrapes.scrape('t0', reader), /limit of 1 scrapes in progress/);
    await late;
  }
});
