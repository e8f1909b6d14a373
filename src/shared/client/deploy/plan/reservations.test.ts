import assert from 'node:assert/strict';
import { test } from 'node:test';
import { readStack } from '../../../stack/in-memory.ts';
import { Node, Service, Task } from '../../../wire/gen/objects.ts';
import { TaskState } from '../../../wire/gen/types.ts';
import { readOversized } from './reservations.ts';

const reserving = (gigabytes: number) => ({
  image: 'a',
  deploy: {
    labels: { 'com.skein.defaults': 'compose' },
    resources: { reservations: { memory: `${gigabytes}G` } },
  },
});

function stack(db: number, cache: number) {
  const services = { db: { ...reserving(db), volumes: ['data:/data'] }, cache: reserving(cache) };
  return readStack({
    name: 's',
    files: { 'compose.yaml': JSON.stringify({ services, volumes: { data: {} } }) },
  });
}

test('[RLS32] a raised reservation must fit some node, or the one with its data', async () => {
  const services = stack(1, 2).services.map((spec) =>
    Service.create({ id: spec.annotations.name, spec }),
  );
  const nodes = [4, 8].map((size) =>
    Node.create({ id: `n${size}`, description: { resources: { memoryBytes: size * 2 ** 30 } } }),
  );
  const tasks = services.map(({ id }) =>
    Task.create({
      serviceId: id,
      nodeId: 'n4',
      desiredState: TaskState.RUNNING,
      status: { state: TaskState.RUNNING },
    }),
  );
  const control = {
    ListNodes: async () => ({ nodes }),
    ListTasks: async () => ({ tasks }),
  };
  const oversized = async (db: number, cache: number) =>
    (await readOversized(control, services, stack(db, cache))).map(({ id }) => id);
  const [refusal] = await readOversized(control, services, stack(3, 2));
  assert.match(refusal?.text ?? '', /reserves 3.* of memory, .* room for 2/);
  assert.deepEqual(await oversized(2, 2), []);
  assert.deepEqual(await oversized(3, 2), ['s_db']);
  assert.deepEqual(await oversized(3, 1), []);
  assert.deepEqual(await oversized(1, 8), []);
  assert.deepEqual(await oversized(1, 9), ['s_cache']);
});
