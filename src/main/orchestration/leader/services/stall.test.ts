import assert from 'node:assert/strict';
import { test } from 'node:test';
import { stallOf } from '../../../../shared/model/services/update-stall.ts';
import { Node } from '../../../../shared/wire/gen/objects.ts';
import type { ServiceSpec } from '../../../../shared/wire/gen/specs.ts';
import {
  TaskState,
  UpdateConfigFailureAction,
  UpdateConfigUpdateOrder,
  UpdateStatusUpdateState,
} from '../../../../shared/wire/gen/types.ts';
import type { Init } from '../../../../shared/wire/runtime.ts';
import { Fleet } from './testing/fleet.ts';

const { STOP_FIRST, START_FIRST } = UpdateConfigUpdateOrder;
const { UPDATING, COMPLETED, ROLLBACK_STARTED } = UpdateStatusUpdateState;

const specOf = (order: UpdateConfigUpdateOrder): Init<ServiceSpec> => ({
  mode: { case: 'replicated', value: { replicas: 3n } },
  update: { parallelism: 1, order, failureAction: UpdateConfigFailureAction.ROLLBACK },
  rollback: { parallelism: 1, order },
});

const stall = (fleet: Fleet): string | undefined => stallOf(fleet.service?.updateStatus);

async function running(spec: Init<ServiceSpec>): Promise<Fleet> {
  const fleet = new Fleet();
  void fleet.apply('a', spec);
  await fleet.pass(10_000);
  return fleet;
}

/** Returns a cluster whose update has been blocked for 50 s, because no node takes a new task. */
async function blocked(spec: Init<ServiceSpec>): Promise<Fleet> {
  const fleet = await running(spec);
  fleet.roomPerNode = 0;
  void fleet.apply('b', spec);
  await fleet.pass(50_000);
  return fleet;
}

/** Changes the status of the task that waits for a node. */
function setPending(fleet: Fleet, state: TaskState, err: string): void {
  void fleet.store.update((tx) => {
    const pending = tx.tasks.byService('web').find((row) => row.state <= TaskState.PENDING);
    tx.tasks.patch(pending?.id ?? assert.fail(), { state, err });
  });
}

test('[SVC40] a blocked update is reported as stalled after the deadline, and continues once a node has capacity', async () => {
  const everywhere = { mode: { case: 'global', value: {} } } as const;
  const specs = [
    specOf(STOP_FIRST),
    specOf(START_FIRST),
    { ...specOf(START_FIRST), ...everywhere },
  ];
  for (const spec of specs) {
    const fleet = await blocked(spec);
    assert.equal(fleet.service?.updateStatus?.message, 'update in progress');
    const { startedAt } = fleet.service.updateStatus;
    await fleet.pass(20_000);
    assert.match(stall(fleet) ?? '', /^cannot schedule a new task: no suitable node\. Add or free/);
    assert.equal(fleet.service.updateStatus.state, UPDATING);
    assert.deepEqual(fleet.service.updateStatus.startedAt, startedAt);
    fleet.roomPerNode = Infinity;
    fleet.addNode('n4');
    await fleet.pass(1000);
    assert.equal(stall(fleet), undefined, fleet.print());
    await fleet.pass(60_000);
    assert.equal(fleet.service.updateStatus.state, COMPLETED, fleet.print());
    assert.equal(fleet.running('a'), 0);
  }
});

test('[SVC40] a stall is written to the update status once, and a new leader does not rewrite it', async () => {
  const fleet = await blocked(specOf(START_FIRST));
  await fleet.pass(20_000);
  const reported = fleet.service;
  assert.notEqual(stall(fleet), undefined);
  await fleet.pass(300_000);
  fleet.begin();
  await fleet.pass(300_000);
  assert.deepEqual(fleet.service, reported);
});

test("[SVC40] a stall's message gives advice for its cause, and changes when the cause does", async () => {
  const port = 'no suitable node (host-mode port already in use on 3 nodes)';
  const constraint = 'no suitable node (scheduling constraints not satisfied on 3 nodes)';
  for (const [order, state, err, advice] of [
    [START_FIRST, TaskState.PENDING, port, /set --update-order stop-first, or roll back$/],
    [START_FIRST, TaskState.PENDING, constraint, /Add or free a node that fits/],
    [STOP_FIRST, TaskState.PENDING, port, /Add or free a node that fits/],
    [STOP_FIRST, TaskState.NEW, 'no free address', /Free an address or port/],
  ] as const) {
    const fleet = await blocked(specOf(order));
    await fleet.pass(20_000);
    setPending(fleet, state, err);
    await fleet.pass(70_000);
    assert.ok(stall(fleet)?.includes(err), fleet.print());
    assert.match(stall(fleet) ?? '', advice);
  }
});

test('[SVC40] a stalled rollback stays a rollback, and its message still says why the update was rolled back', async () => {
  const spec = specOf(STOP_FIRST);
  const fleet = await running(spec);
  void fleet.apply('b', spec);
  await fleet.pass(1000);
  fleet.roomPerNode = 0;
  fleet.endTask(fleet.wanted[0] ?? assert.fail(), TaskState.FAILED);
  await fleet.pass(200_000);
  assert.equal(fleet.service?.updateStatus?.state, ROLLBACK_STARTED, fleet.print());
  assert.match(
    fleet.service.updateStatus.message,
    /^update rolled back due to .*; stalled: .*ports$/,
  );
});

test('[SVC116] an update of crashed tasks is not complete while no new task has a node', async () => {
  const spec = specOf(STOP_FIRST);
  const fleet = await running(spec);
  fleet.roomPerNode = 0;
  for (const row of fleet.wanted) fleet.endTask(row, TaskState.FAILED);
  await fleet.pass(1000);
  void fleet.apply('b', spec);
  await fleet.pass(200_000);
  assert.equal(fleet.service?.updateStatus?.state, UPDATING, fleet.print());
  assert.match(stall(fleet) ?? '', /no suitable node/);
  fleet.begin();
  await fleet.pass(200_000);
  assert.match(stall(fleet) ?? '', /no suitable node/, 'a new leader agrees');
  fleet.roomPerNode = Infinity;
  fleet.addNode('n4');
  await fleet.pass(60_000);
  assert.equal(fleet.service.updateStatus.state, COMPLETED, fleet.print());
  assert.equal(fleet.running('b'), 3);
});

test('[SVC116] a rollback of crashed tasks is not complete while no new task has a node', async () => {
  const spec = { ...specOf(STOP_FIRST), update: { ...specOf(STOP_FIRST).update, parallelism: 0 } };
  const fleet = await running(spec);
  void fleet.apply('b', spec);
  await fleet.pass(1000);
  assert.equal(fleet.running('b'), 3);
  fleet.roomPerNode = 0;
  for (const row of fleet.wanted) fleet.endTask(row, TaskState.FAILED);
  await fleet.pass(200_000);
  assert.equal(fleet.service?.updateStatus?.state, ROLLBACK_STARTED, fleet.print());
  assert.match(stall(fleet) ?? '', /no suitable node/);
});

test('[SVC40] a task that starts slowly does not stall an update', async () => {
  const spec = specOf(START_FIRST);
  const fleet = await running(spec);
  void fleet.apply('late 200000', spec);
  await fleet.pass(190_000);
  assert.equal(fleet.service?.updateStatus?.message, 'update in progress');
});

test('[SVC40] an update is not stalled while the old task is still stopping', async () => {
  const spec = specOf(STOP_FIRST);
  const fleet = await running(spec);
  fleet.roomPerNode = 0;
  fleet.stops = false;
  void fleet.apply('b', spec);
  await fleet.pass(300_000);
  assert.equal(fleet.running('a'), 2);
  assert.equal(fleet.service?.updateStatus?.message, 'update in progress');
});

function setDisks(fleet: Fleet, name: string): void {
  const description = { engine: { plugins: [{ type: 'Disk', name }] } };
  void fleet.store.update((tx) => {
    for (const node of Array.from(tx.nodes.all()))
      tx.nodes.update(Node.create({ ...node, description }));
  });
}

test('[SVC60] a stop-first update keeps a task on a node with a full disk while its replacement has no node', async () => {
  for (const getsSpace of [true, false]) {
    const fleet = await running(specOf(STOP_FIRST));
    setDisks(fleet, 'docker full');
    fleet.roomPerNode = 0;
    void fleet.apply('b', specOf(STOP_FIRST));
    await fleet.pass(120_000);
    assert.equal(fleet.running('a'), 3, fleet.print());
    if (getsSpace) {
      setDisks(fleet, 'docker low');
      await fleet.pass(10_000);
      assert.equal(fleet.running('a'), 2, 'stopping it may now make room');
    }
    fleet.roomPerNode = Infinity;
    fleet.addNode('n4');
    await fleet.pass(60_000);
    assert.equal(fleet.service?.updateStatus?.state, COMPLETED, fleet.print());
  }
});
