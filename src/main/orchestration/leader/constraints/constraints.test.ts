import assert from 'node:assert/strict';
import { test } from 'node:test';
import { asFormerManager } from '../../../../shared/model/nodes/engine-managers.ts';
import { Node, Service, Task } from '../../../../shared/wire/gen/objects.ts';
import {
  type GenericResource,
  NodeRole,
  NodeStatusState,
  TaskState,
} from '../../../../shared/wire/gen/types.ts';
import { noErrors, replicated, world } from '../services/testing/words.ts';
import { LeaderLab } from '../testing/lab.ts';
import { constraints } from './constraints.ts';

const gpu = (value: string): GenericResource => ({
  resource: { case: 'namedResourceSpec', value: { kind: 'gpu', value } },
});
const offering = (...names: string[]) => ({ resources: { generic: names.map(gpu) } });
const oneGpu: GenericResource = {
  resource: { case: 'discreteResourceSpec', value: { kind: 'gpu', value: 1 } },
};

test('[CON1] a device that is replaced takes the task that held it along, and no other', async () => {
  const lab = new LeaderLab();
  lab.lead((leading) => [constraints(leading)]);
  const spec = { resources: { reservations: { generic: [oneGpu] } } };
  await lab.write((tx) => {
    const status = { state: NodeStatusState.READY };
    tx.nodes.create(Node.create({ id: 'n1', status, description: offering('a', 'b') }));
    tx.services.create(Service.create({ id: 'web', spec: { task: spec } }));
    for (const name of ['a', 'b']) {
      const where = { id: name, serviceId: 'web', nodeId: 'n1', spec };
      const state = { status: { state: TaskState.RUNNING }, desiredState: TaskState.RUNNING };
      const assignedGenericResources = [gpu(name)];
      tx.tasks.create(Task.create({ ...where, ...state, assignedGenericResources }));
    }
  });
  await lab.write((tx) => {
    const node = tx.nodes.get('n1');
    assert(node !== undefined);
    tx.nodes.update(Node.create({ ...node, description: offering('a', 'c') }));
  });
  await lab.pass(100);
  const stateOf = (id: string) => lab.store.view((view) => view.tasks.get(id)?.state);
  assert.equal(stateOf('a'), TaskState.RUNNING);
  assert.equal(stateOf('b'), TaskState.REJECTED);
});

test('[CON1] a label that goes takes the task with it, and it runs elsewhere', async () => {
  using w = await world();
  const labels = { annotations: { labels: { disk: 'ssd' } } };
  await w.node({ spec: labels });
  await w.service({
    mode: replicated(1n),
    task: { placement: { constraints: ['node.labels.disk==ssd'] } },
  });
  await w.run(() => 'node2');
  await w.patchNode('node2', (n) => ({
    ...n,
    spec: { ...n.spec, annotations: { ...n.spec.annotations, labels: {} } },
  }));
  const rejected = w.tasks().find((t) => t.state === TaskState.REJECTED);
  assert.equal(rejected?.err, 'assigned node no longer meets constraints');
  const message = w.store.view((v) => v.tasks.get(rejected?.id ?? '')?.message);
  assert.equal(message, 'task rejected by constraint enforcer');
  assert.equal(w.wanted().length, 1);
  noErrors(w);
});

test('[CON2] a former manager keeps its tasks and gets no tasks for workers, until the label is removed', async () => {
  using w = await world();
  await w.patchNode('node1', (n) => ({ ...n, role: NodeRole.MANAGER }));
  const onEvery = (role: string) =>
    w.service({
      annotations: { name: role },
      mode: { case: 'global', value: {} },
      task: { placement: { constraints: [`node.role==${role}`] } },
    });
  await onEvery('manager');
  const onWorkers = await onEvery('worker');
  await w.run();
  const wanted = () => w.wanted().filter((t) => t.state <= TaskState.RUNNING);
  const [kept = assert.fail()] = wanted().map((t) => t.id);

  await w.patchNode('node1', (n) => ({
    ...n,
    role: NodeRole.WORKER,
    spec: asFormerManager(n.spec, true),
  }));
  assert.deepEqual(
    wanted().map((t) => t.id),
    [kept],
  );

  await w.patchNode('node1', (n) => ({ ...n, spec: asFormerManager(n.spec, false) }));
  assert.deepEqual(
    wanted().map(({ id }) => w.store.view((view) => view.tasks.get(id)?.serviceId)),
    [onWorkers.id],
  );
  noErrors(w);
});
