import assert from 'node:assert/strict';
import { test } from 'node:test';
import { specFacts } from '../../../../shared/client/consequences/facts.ts';
import { STACK_LABEL } from '../../../../shared/stack/compose/objects.ts';
import { PlannedChange } from '../../../../shared/wire/gen/consequences.ts';
import { Node, Service, Task } from '../../../../shared/wire/gen/objects.ts';
import {
  type Mount,
  MountType,
  NodeStatusState,
  TaskState,
} from '../../../../shared/wire/gen/types.ts';
import { ForeignContainer } from '../../../../shared/wire/gen/volumes.ts';
import type { Init } from '../../../../shared/wire/runtime.ts';
import { composeRefusals } from '../../../workloads/volumes/foreign/refusals.ts';
import { foreignWriters } from '../../../workloads/volumes/foreign/writers.ts';
import { LeaderLab } from '../testing/lab.ts';
import { withComposeData } from './compose-pin.ts';
import { NO_PIN } from './pin.ts';

type Options = {
  readonly isRunning?: boolean;
  readonly constraints?: readonly string[];
  /** The node on which an earlier task runs. */
  readonly runsOn?: string;
  /** Of a token. */
  readonly stack?: string;
  /** Empty for a container without Compose's labels. */
  readonly project?: string;
};

/** A container of another project has this key on node a. Returns the nodes for a new task, the refusals and the problems. */
async function judge(
  mount: Init<Mount>,
  key: string,
  { isRunning = true, constraints = [], runsOn, stack = '', project = 'blog' }: Options = {},
) {
  const lab = new LeaderLab();
  lab.lead(() => []);
  const task = {
    runtime: { case: 'container', value: { mounts: [{ ...mount, target: '/data' }] } },
    placement: { constraints },
  } as const;
  const annotations = { name: 'shop_db', labels: { [STACK_LABEL]: 'shop' } };
  const spec = {
    annotations,
    task,
    mode: { case: 'replicated', value: { replicas: 1n } },
  } as const;
  await lab.write((tx) => {
    for (const id of ['a', 'b'])
      tx.nodes.create(
        Node.create({
          id,
          description: { hostname: id },
          status: { state: NodeStatusState.READY },
        }),
      );
    tx.services.create(Service.create({ id: 'db', spec }));
    const owner = { serviceId: 'db', serviceAnnotations: annotations, slot: 1, spec: task };
    tx.tasks.create(Task.create({ id: 'new', ...owner }));
    if (runsOn !== undefined)
      tx.tasks.create(
        Task.create({ id: 'old', ...owner, nodeId: runsOn, status: { state: TaskState.RUNNING } }),
      );
  });
  const mounts = [{ key, kind: key.startsWith('/') ? 'directory' : 'remote' }];
  const container = ForeignContainer.create({
    name: 'blog-db-1',
    project,
    isRunning,
    mounts,
  });
  const inventory = { holders: () => [], containers: new Map([['a', [container]]]) };
  const facts = specFacts(runsOn === undefined ? [] : [Service.create({ id: 'db', spec })]);
  return lab.store.view((view) => [
    withComposeData(view, inventory, view.tasks.get('new')!, NO_PIN).homes ?? 'any',
    composeRefusals(view, inventory, facts, PlannedChange.create({ specs: [spec], stack })).length,
    foreignWriters(view, inventory).length,
  ]);
}

const bind = (source: string): Init<Mount> => ({ type: MountType.BIND, source });

test('[FOR2] [FOR4] a new task goes to the node on which Compose has its directory, a parent or a child', async () => {
  for (const key of ['/srv/shop', '/srv/shop/db', '/srv/shop/db/wal']) {
    assert.deepEqual(await judge(bind('/srv/shop/db'), key), [['a'], 1, 0]);
    assert.deepEqual(await judge(bind('/srv/shop/db'), key, { isRunning: false }), [['a'], 0, 0]);
  }
  assert.deepEqual(await judge(bind('/db'), '/db', { constraints: ['node.id==b'] }), ['any', 0, 0]);
});

test("[FOR1] readers, neighbors and mounts of the host's own directories are no writers", async () => {
  assert.deepEqual(await judge({ ...bind('/db'), readonly: true }, '/db'), ['any', 0, 0]);
  for (const [a = '', b = ''] of [
    ['/', '/'],
    ['/', '/db'],
    ['/srv', '/srv/db'],
    ['/db', '/db2'],
    ['/var/log', '/var/log'],
    ['/var/log/nginx', '/var/log/nginx'],
    ['/var/lib', '/var/lib/mysql'],
    ['/var/lib/docker', '/var/lib/docker/containers'],
  ]) {
    assert.deepEqual(await judge(bind(a), b), ['any', 0, 0], `${a} ${b}`);
    assert.deepEqual(await judge(bind(b), a), ['any', 0, 0], `${b} ${a}`);
    assert.deepEqual(await judge(bind(b), a, { project: '' }), ['any', 0, 0], `${b} ${a}`);
  }
});

test('[FOR2] [FOR3] a writer of remote data counts on every node, and blocks no established service', async () => {
  const options = { type: 'nfs', o: 'addr=nas', device: ':/db' };
  const nfs = {
    type: MountType.VOLUME,
    source: 'db',
    volumeOptions: { driverConfig: { options } },
  };
  assert.deepEqual(await judge(nfs, ':/nas:/db', { constraints: ['node.id==b'] }), [[], 1, 0]);
  assert.deepEqual(await judge(nfs, ':/nas:/db', { isRunning: false }), ['any', 0, 0]);
  assert.deepEqual(await judge(nfs, ':/nas:/db', { runsOn: 'b' }), ['any', 0, 1]);
  assert.deepEqual(await judge(bind('/db'), '/db', { runsOn: 'b' }), ['any', 0, 0]);
  assert.deepEqual(await judge(bind('/db'), '/db', { runsOn: 'a' }), ['any', 0, 1]);
});

test("[FOR2] [FOR4] a container without Compose's labels stops a new service, and no established one", async () => {
  assert.deepEqual(await judge(bind('/db'), '/db', { project: '' }), [['a'], 1, 0]);
  assert.deepEqual(await judge(bind('/db'), '/db', { project: '', runsOn: 'a' }), ['any', 0, 1]);
});

test("[FOR6] the check of a stack's token does not see other projects", async () => {
  assert.deepEqual(await judge(bind('/db'), '/db', { stack: 'shop' }), [['a'], 0, 0]);
});
