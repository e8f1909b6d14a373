/** Early placement of new tasks in chosen situations. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DRAFTS } from '../../../src/main/orchestration/leader/services/early-placement.ts';
import { Node } from '../../../src/shared/wire/gen/objects.ts';
import { NodeSpecAvailability } from '../../../src/shared/wire/gen/specs.ts';
import { MountType, NodeStatusState, TaskState } from '../../../src/shared/wire/gen/types.ts';
import { GPU, Lab, NODES, ONE_CPU, times, WIDE } from './draft-lab.ts';

const { NEW, PENDING, ASSIGNED } = TaskState;

test('[SVC82] a task that is created with its node equals one that was allocated and placed afterwards', async () => {
  const outcomes = [];
  for (const isEarly of [true, false]) {
    const lab = await Lab.start(isEarly);
    const networks = [
      { target: 'wide', aliases: ['www'] },
      { target: 'local' },
      { target: 'narrow' },
    ];
    await lab.service('web', 6, { networks, ...ONE_CPU }, { ports: [{ targetPort: 80 }] });
    await lab.pass(100);
    await lab.service('bare', 3, {});
    await lab.service('local', 3, { networks: [{ target: 'local' }] });
    await lab.pass(100);
    assert.deepEqual(lab.createdAs('web'), times(6, isEarly ? ASSIGNED : NEW));
    assert.deepEqual(lab.createdAs('bare'), times(3, isEarly ? ASSIGNED : PENDING));
    assert.deepEqual(lab.createdAs('local'), times(3, isEarly ? ASSIGNED : NEW));
    const tasks = ['web', 'bare', 'local']
      .flatMap((id) => lab.tasks(id))
      .map((task) => {
        const { id, annotations, status } = task;
        const name = annotations.name.replace(id, 'ID');
        const attached = task.networks.map((one) => ({ ...one, network: one.network?.id }));
        return {
          ...task,
          id: '',
          meta: '',
          annotations: name,
          networks: attached,
          status: { ...status, timestamp: 0 },
        };
      });
    const attached = lab.store.view((view) =>
      NODES.map((id) => view.nodes.get(id)?.attachments.map(({ network }) => network?.id)),
    );
    assert.deepEqual(attached, times(3, ['ingress', 'wide', 'narrow']));
    outcomes.push(tasks);
  }
  assert.deepEqual(outcomes[0], outcomes[1]);
});

test('[SVC82] tasks are created node by node, also when a service is scaled up', async () => {
  const lab = await Lab.start();
  await lab.service('web', 3, WIDE);
  await lab.pass(100);
  await lab.write((tx) => {
    const service = tx.services.get('web') ?? assert.fail();
    const mode = { case: 'replicated', value: { replicas: 12n } } as const;
    tx.services.update({ ...service, spec: { ...service.spec, mode } });
  });
  await lab.pass(100);
  assert.deepEqual(lab.createdAs('web'), times(12, ASSIGNED));
  const nodes = lab.created.slice(3).map(({ nodeId }) => nodeId);
  assert.deepEqual(
    nodes,
    [...new Set(nodes)].flatMap((id) => times(3, id)),
  );
});

test('[SVC83] tasks with data or generic resources are created before they are placed', async () => {
  const lab = await Lab.start();
  const mounts = [{ type: MountType.VOLUME, source: 'data', target: '/data' }];
  await lab.service('db', 1, { runtime: { case: 'container', value: { image: 'db', mounts } } });
  await lab.service('gpu', 1, { resources: { reservations: { generic: [GPU] } } });
  await lab.pass(100);
  assert.deepEqual([...lab.createdAs('db'), ...lab.createdAs('gpu')], [PENDING, PENDING]);
});

test('[SVC83] [SVC85] a slot without a node or an address gets a task that reports why', async () => {
  const lab = await Lab.start();
  await lab.service('big', 8, { ...WIDE, ...ONE_CPU });
  await lab.service('many', 14, { networks: [{ target: 'narrow' }] });
  await lab.pass(200);
  assert.deepEqual(lab.createdAs('big'), [...times(6, ASSIGNED), NEW, NEW]);
  for (const { status } of lab.tasks('big').slice(6)) assert.match(status.err, /^no suitable node/);
  assert.deepEqual(lab.createdAs('many'), [...times(12, ASSIGNED), NEW, NEW]);
  for (const { status } of lab.tasks('many').slice(12)) assert.match(status.err, /no free address/);
  lab.assertNoLeak();
});

test('[SVC84] no task is created on a node that has changed since it was chosen', async () => {
  const changes: ((node: Node) => Node | undefined)[] = [
    (node) => ({ ...node, status: { ...node.status, state: NodeStatusState.DOWN } }),
    (node) => ({ ...node, spec: { ...node.spec, availability: NodeSpecAvailability.PAUSE } }),
    (node) => ({ ...node, description: Node.create({ description: {} }).description }),
    () => undefined,
  ];
  for (const change of changes) {
    const lab = await Lab.start();
    lab.threads.get('allocator')?.hang(500);
    await lab.service('web', 3, { ...WIDE, ...ONE_CPU });
    await lab.pass(100);
    await lab.write((tx) => {
      const node = change(tx.nodes.get('n1') ?? assert.fail());
      if (node === undefined) tx.nodes.remove('n1');
      else tx.nodes.update(node);
    });
    await lab.pass(1000);
    assert.deepEqual(
      lab.tasks('web').map(({ nodeId }) => ['n2', 'n3'].includes(nodeId)),
      times(3, true),
    );
    lab.assertNoLeak();
  }
});

test('[SVC85] the drafts of a removed service release their nodes and addresses', async () => {
  const lab = await Lab.start();
  const all = { networks: [{ target: 'narrow' }], ...ONE_CPU };
  lab.threads.get('placement')?.hang(500);
  await lab.service('first', 6, all);
  await lab.pass(100);
  await lab.write((tx) => tx.services.remove('first'));
  await lab.pass(1000);
  await lab.service('second', 6, all);
  await lab.pass(100);
  assert.deepEqual(
    lab.created.map(({ serviceId }) => serviceId),
    times(6, 'second'),
  );
  assert.deepEqual(lab.createdAs('second'), times(6, ASSIGNED));
  lab.assertNoLeak();
});

test('[SVC85] a new allocator thread does not reuse the addresses of drafts', async () => {
  const lab = await Lab.start();
  lab.threads.get('placement')?.hang(500);
  await lab.service('web', 3, WIDE);
  await lab.pass(100);
  await lab.allocation?.kill();
  await lab.service('gpu', 3, { ...WIDE, resources: { reservations: { generic: [GPU] } } });
  await lab.pass(1000);
  assert.deepEqual(lab.createdAs('web'), times(3, ASSIGNED));
  const tasks = [...lab.tasks('web'), ...lab.tasks('gpu')];
  assert.equal(new Set(tasks.flatMap(({ networks }) => networks[0]?.addresses ?? [])).size, 6);
  lab.assertNoLeak();
});

for (const thread of ['placement', 'allocator'] as const) {
  test(`[SVC85] after a crash of the ${thread} thread, its successor is asked`, async () => {
    const lab = await Lab.start();
    (lab.threads.get(thread) ?? assert.fail()).breakNext = true;
    await lab.service('web', 6, { ...WIDE, ...ONE_CPU });
    await lab.pass(200);
    assert.deepEqual(lab.createdAs('web'), times(6, ASSIGNED));
    lab.assertNoLeak();
  });

  test(`[SVC86] [LEAD3] a hanging ${thread} thread delays tasks once, and no other work`, async () => {
    const lab = await Lab.start();
    await lab.service('old', 1, {});
    await lab.pass(100);
    lab.threads.get(thread)?.hang(5000);
    const ids = Array.from({ length: 20 }, (_, i) => `s${i}`);
    for (const id of ids) await lab.service(id, 1, WIDE);
    await lab.write((tx) => tx.services.remove('old'));
    await lab.pass(100);
    assert.equal(lab.tasks('old')[0]?.desiredState, TaskState.REMOVE);
    await lab.pass(DRAFTS.timeoutMs);
    await lab.service('late', 1, WIDE);
    await lab.pass(100);
    assert.deepEqual(
      [...ids, 'late'].flatMap((id) => lab.createdAs(id)),
      times(21, NEW),
    );
    await lab.pass(DRAFTS.pauseMs);
    assert.deepEqual(
      ids.map((id) => lab.tasks(id)[0]?.status.state),
      times(20, ASSIGNED),
    );
    await lab.service('again', 1, WIDE);
    await lab.pass(100);
    assert.deepEqual(lab.createdAs('again'), [ASSIGNED]);
    lab.assertNoLeak();
  });
}
