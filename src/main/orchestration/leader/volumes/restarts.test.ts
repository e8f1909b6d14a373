/** Which earlier tasks of a slot a task restarts. `test/sim/volumes/restarts.test.ts` follows their files. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { COMPOSE_DEFAULTS, DEFAULTS_LABEL } from '../../../../shared/model/compose-defaults.ts';
import { LABELS } from '../../../../shared/model/labels/table.ts';
import { timestampOf } from '../../../../shared/model/time.ts';
import { Node, Service, Task } from '../../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { Init } from '../../../../shared/wire/runtime.ts';
import { openMemoryStore } from '../../../cluster/store/testing/memory-log.ts';
import { realEnv } from '../../../env.ts';
import { fileHoldersIn, withRestartLabel } from './restarts.ts';

const { ASSIGNED, STARTING, RUNNING, SHUTDOWN, FAILED, REMOVE } = TaskState;

const specOf = (image: string, readOnly = false) =>
  ({ spec: { runtime: { case: 'container', value: { image, readOnly } } } }) as const;
const ran = (state: TaskState, endMs = 1, containerId = 'c') =>
  ({
    status: {
      state,
      appliedAt: timestampOf(endMs),
      runtimeStatus: { case: 'container', value: { containerId } },
    },
  }) as const;

/** The numbers of the restarted tasks. By default each earlier task has failed on the same node, with the same spec. */
async function restarted(earlier: Init<Task>[], own: Init<Task> = {}): Promise<string | undefined> {
  let nowMs = 0;
  const { store } = openMemoryStore({ ...realEnv, nowMs: () => (nowMs += 1000) });
  await store.update((tx) => {
    tx.nodes.create(Node.create({ id: 'a' }));
    tx.nodes.create(Node.create({ id: 'engine', description: { engine: {} } }));
  });
  const serviceAnnotations = { labels: { [DEFAULTS_LABEL]: COMPOSE_DEFAULTS } };
  const slot = { serviceId: 's', slot: 1, nodeId: 'a', serviceAnnotations, ...specOf('v1') };
  const tasks = [
    ...earlier.map((each) => ({ desiredState: SHUTDOWN, ...ran(FAILED), ...each })),
    { desiredState: RUNNING, status: { state: ASSIGNED }, ...own },
  ];
  for (const [index, task] of tasks.entries())
    await store.update((tx) => tx.tasks.create(Task.create({ id: `${index}`, ...slot, ...task })));
  const sent = store.view((view) =>
    withRestartLabel(view, view.tasks.get(`${earlier.length}`)!, undefined),
  );
  return sent?.annotations.labels[LABELS.restarts.key];
}

test("[SVC150] a task restarts its slot's last unbroken run of ended tasks with its spec and node", async () => {
  const other = specOf('v2');
  const cases: [Init<Task>[], string | undefined][] = [
    [[{}, {}], '1,0'],
    [[{}, other, {}], '2'],
    [[{}, { nodeId: 'b' }, {}], '2'],
    [[{}, { nodeId: 'b' }], undefined],
    [[{}, { nodeId: 'b', ...ran(SHUTDOWN, 1, '') }], '0'],
    [[{ desiredState: REMOVE }], undefined],
    [[{ desiredState: RUNNING, ...ran(RUNNING) }], undefined],
    [[{ desiredState: RUNNING }], '0'],
    [[ran(RUNNING)], '0'],
    // Another spec has come between, and has replaced the files only if it has run last.
    [[{}, other], undefined],
    [[{}, { ...other, ...ran(FAILED, 1, '') }], '0'],
    [[{}, { ...other, ...ran(FAILED, 1, ''), nodeId: 'b' }], undefined],
    [[{}, { ...other, ...ran(STARTING, 1, '') }], undefined],
    [[ran(FAILED, 2), other], '0'],
    [[ran(RUNNING), other], '0'],
    [[ran(RUNNING), { ...other, ...ran(RUNNING) }], undefined],
    [[ran(FAILED, 2), other, { ...other, ...ran(FAILED, 3) }], undefined],
  ];
  for (const [earlier, expected] of cases)
    assert.equal(await restarted(earlier), expected, JSON.stringify(earlier));
});

test("[SVC150] a global service's task restarts the earlier task of its own node", async () => {
  assert.equal(await restarted([{ slot: 0 }, { slot: 0, nodeId: 'b' }], { slot: 0 }), '0');
});

test('[SVC150] a job, a read-only container and a task on a Docker Engine restart no task, nor does one that runs already', async () => {
  const inits = [{ jobIteration: {} }, specOf('v1', true), { nodeId: 'engine' }];
  for (const init of inits)
    assert.equal(await restarted([init], init), undefined, JSON.stringify(init));
  assert.equal(await restarted([{}], ran(STARTING)), '0');
  assert.equal(await restarted([{}], ran(RUNNING)), undefined);
});

test("[SVC150] a slot's last ended task outlives the history limit only with Compose's defaults and the same spec", async () => {
  const { store } = openMemoryStore(realEnv);
  const task = Task.create({ id: 't', desiredState: SHUTDOWN, ...ran(FAILED), ...specOf('v1') });
  await store.update((tx) => tx.tasks.create(task));
  for (const [defaults, image, isHeld] of [
    [COMPOSE_DEFAULTS, 'v1', true],
    [COMPOSE_DEFAULTS, 'v2', false],
    ['swarm', 'v1', false],
  ] as const) {
    const annotations = { labels: { [DEFAULTS_LABEL]: defaults } };
    const service = Service.create({ spec: { annotations, task: specOf(image).spec } });
    const held = store.view((view) => fileHoldersIn(service, [...view.tasks.all()]).some(Boolean));
    assert.equal(held, isHeld, `${defaults} ${image}`);
  }
});
