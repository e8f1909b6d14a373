/** Small work beside a large creation, measured in the tasks that are stored before it is done. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DRAFTS } from '../../../src/main/orchestration/leader/services/early-placement.ts';
import { Service } from '../../../src/shared/wire/gen/objects.ts';
import { RestartPolicyRestartCondition, TaskState } from '../../../src/shared/wire/gen/types.ts';
import { Lab } from './draft-lab.ts';

const { ANY } = RestartPolicyRestartCondition;
const TASKS = 2400;
const LIMITS = { ...DRAFTS, max: 100 };
const AHEAD_MAX = TASKS / 4;

/** Returns when the first tasks of `services` equal services are stored. */
async function busyLab(services: number): Promise<Lab> {
  const lab = await Lab.start(true, undefined, LIMITS);
  await lab.service('old', 1, { restart: { condition: ANY, delay: { seconds: 0, nanos: 0 } } });
  await lab.pass(100);
  lab.commitMs = 20;
  const mode = { case: 'replicated', value: { replicas: BigInt(TASKS / services) } } as const;
  const task = { runtime: { case: 'container', value: { image: 'web' } } } as const;
  await lab.write((tx) => {
    for (let i = 0; i < services; i += 1) {
      const spec = { annotations: { name: `large${i}` }, mode, task };
      tx.services.create(Service.create({ id: `large${i}`, spec, specVersion: { index: 1 } }));
    }
  });
  await until(lab, () => lab.created.length > 1);
  return lab;
}

async function until(lab: Lab, isDone: () => boolean): Promise<void> {
  for (let ms = 0; !isDone(); ms += 1) {
    assert(ms < 10_000, 'not in time');
    await lab.pass(1);
  }
}

const storedBefore = (lab: Lab, serviceId: string): number =>
  lab.created.findLastIndex((task) => task.serviceId === serviceId);

for (const services of [1, 60]) {
  test(`[SVC129] a small service and a replacement overtake tasks that are created for ${services} service(s)`, async () => {
    const lab = await busyLab(services);
    const [crashed = assert.fail()] = lab.tasks('old');
    const status = { ...crashed.status, state: TaskState.FAILED };
    await Promise.all([
      lab.store.update((tx) => tx.tasks.patch(crashed.id, { status })),
      lab.service('small', 2, {}),
    ]);
    await until(lab, () => lab.created.length === TASKS + 4);
    for (const id of ['small', 'old'])
      assert(storedBefore(lab, id) < AHEAD_MAX, `${id} came after ${storedBefore(lab, id)}`);
    const large = lab.created.filter(({ serviceId }) => serviceId.startsWith('large'));
    assert(large.every((task) => task.status.state === TaskState.ASSIGNED));
    lab.assertNoLeak();
  });
}

test('[SVC129] the smallest waiting wave is next, and a removed service gives up its turn', async () => {
  const lab = await busyLab(60);
  await Promise.all([
    lab.store.update((tx) => tx.services.remove('large50')),
    lab.service('medium', 20, {}),
  ]);
  await until(lab, () => lab.created.length === TASKS - TASKS / 60 + 21);
  assert(storedBefore(lab, 'medium') < AHEAD_MAX, `after ${storedBefore(lab, 'medium')}`);
  assert.deepEqual(lab.createdAs('large50'), []);
  lab.assertNoLeak();
});
