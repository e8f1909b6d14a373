import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withCluster } from '../../../../main/cli/connection.ts';
import {
  type ControlSocket,
  openControlSocket,
} from '../../../../main/cli/testing/control-socket.ts';
import { readStack } from '../../../stack/in-memory.ts';
import { Node, Service, Task } from '../../../wire/gen/objects.ts';
import { TaskState } from '../../../wire/gen/types.ts';
import type { Cluster } from '../../cluster.ts';
import { apply } from '../apply/apply.ts';
import { plan } from '../plan/plan.ts';
import { readState } from '../state.ts';

type Services = Record<string, object>;

/** Resolves with the plan's lines about each service. */
async function deploy(cluster: Cluster, services: Services, { isOlder = false, top = {} } = {}) {
  const file = JSON.stringify({ ...top, services, volumes: { rows: {}, files: {} } });
  const desired = readStack({ name: 's', files: { 'compose.yaml': file } });
  const state = await readState(cluster, desired);
  const managers = state.managers.map((each) => (isOlder ? { ...each, features: [] } : each));
  const planned = plan(desired, { ...state, managers });
  await apply(cluster, planned);
  return Object.fromEntries(
    planned.changes.map(({ name, action, details = [] }) => [
      name,
      [action, ...details].join('; '),
    ]),
  );
}

async function labels({ control }: Cluster, key: string) {
  const { services } = await control.ListServices({});
  return Object.fromEntries(
    services.flatMap(({ spec: { annotations } }) =>
      key in annotations.labels ? [[annotations.name, annotations.labels[key]]] : [],
    ),
  );
}

async function inCluster(run: (cluster: Cluster) => Promise<void>): Promise<void> {
  await using socket = await openControlSocket();
  await withCluster(socket.path, run);
}

const using = (volumes: string[], settings = {}, image = 'a') => ({
  image,
  volumes,
  deploy: settings,
});

test('[DATA6] the plan says once that replicas share their data, or that they do not', () =>
  inCluster(async (cluster) => {
    const apart = using(['rows:/d'], { replicas: 2, placement: { max_replicas_per_node: 1 } });
    const first = await deploy(cluster, { web: using(['files:/d'], { replicas: 2 }), apart });
    assert.equal(
      first['s_web'],
      'created; its replicas share volume s_files, so they run on one node',
    );
    assert.match(first['s_apart'] ?? '', /do not share volume s_rows across nodes/);
    const next = await deploy(cluster, { web: using(['files:/d'], { replicas: 3 }), apart });
    assert.doesNotMatch(next['s_web'] ?? '', /share/);
    assert.equal(next['s_apart'], 'unchanged');
  }));

test('[DATA6] an older service gets the label only with a change, and only if its data is in one place', () =>
  inCluster(async (cluster) => {
    const services = { one: using(['files:/d']), many: using(['rows:/d'], { replicas: 2 }) };
    const older = await deploy(cluster, services, { isOlder: true });
    assert.match(older['s_many'] ?? '', /each node has its own/);
    const again = await deploy(cluster, services);
    assert.deepEqual([again['s_one'], again['s_many']], ['unchanged', 'unchanged']);
    const three = { replicas: 3 };
    await deploy(cluster, { one: using(['files:/d'], three), many: using(['rows:/d'], three) });
    assert.deepEqual(await labels(cluster, 'com.skein.data'), { s_one: 'shared' });
  }));

test('[DATA6] services form a group through data that one of them writes to', () =>
  inCluster(async (cluster) => {
    const db = using(['rows:/d']);
    await deploy(cluster, { db });
    const lines = await deploy(cluster, {
      db,
      web: using(['/srv/app/files:/d', '/etc/app:/e:ro']),
      backup: using(['rows:/r:ro', '/srv/app:/f:ro']),
      settings: using(['/etc/app:/e:ro', '/:/host:ro', '/srv/application:/d']),
      agent: using(['rows:/r:ro'], { mode: 'global' }),
    });
    assert.equal(lines['s_db'], 'unchanged');
    assert.match(lines['s_agent'] ?? '', /do not share volume s_rows/);
    assert.equal(
      Object.values(lines)
        .join()
        .match(/connected by their data, so they run on one node/g)?.length,
      1,
    );
    assert.deepEqual(await labels(cluster, 'com.skein.data-group'), {
      s_web: 's_db',
      s_backup: 's_db',
    });
  }));

test('[DATA6] the plan says when constraints keep a group apart', () =>
  inCluster(async (cluster) => {
    const [a = {}, b = {}] = ['a', 'b'].map((name) =>
      using(['rows:/d'], { placement: { constraints: [`node.hostname==${name}`] } }),
    );
    const lines = await deploy(cluster, { a, b });
    assert.match(lines['s_a'] ?? '', /no node meets all their constraints/);
  }));

const GIB = 2 ** 30;

/** Nodes `a` and `b`, with 3 and 5 GiB. */
async function withNodes(
  run: (cluster: Cluster, socket: ControlSocket) => Promise<void>,
): Promise<void> {
  const nodes = Object.entries({ a: 3, b: 5 }).map(([id, gib]) =>
    Node.create({ id, description: { hostname: id, resources: { memoryBytes: gib * GIB } } }),
  );
  await using socket = await openControlSocket({ nodes });
  await withCluster(socket.path, (cluster) => run(cluster, socket));
}

const on = (name: string) => ({ placement: { constraints: [`node.hostname==${name}`] } });
const reserving = (gib: number, settings = {}) => ({
  ...using(['rows:/d'], { resources: { reservations: { memory: `${gib}G` } }, ...settings }),
  command: ['x'],
});
const RESERVATIONS = 'com.skein.data-group.reservations';

test('[DATA24] a deploy is refused if it makes the constraints of a group exclude each other', () =>
  withNodes(async (cluster) => {
    const [db, job] = [reserving(1, on('a')), reserving(1, on('b'))];
    await assert.rejects(
      deploy(cluster, { db, job }),
      /s_db, s_job must run on one node, but .* constraints of s_job \(node.hostname==b\).*per-node/,
    );
    assert.deepEqual((await cluster.control.ListServices({})).services, []);
    await deploy(cluster, { db });
    await assert.rejects(deploy(cluster, { db, job }), /must run on one node/);
    await deploy(cluster, { db, job: reserving(1) });
    await assert.rejects(deploy(cluster, { db, job }), /must run on one node/);
  }));

test('[DATA24] a group whose constraints exclude each other already can be deployed', () =>
  withNodes(async (cluster, { store }) => {
    const [db, job] = [reserving(1, on('a')), reserving(1, on('c'))];
    await deploy(cluster, { db, job });
    const { node = assert.fail() } = await cluster.control.GetNode({ nodeId: 'b' });
    await store.update((tx) =>
      tx.nodes.update({
        ...node,
        description: node.description && { ...node.description, hostname: 'c' },
      }),
    );
    await deploy(cluster, { db, job: { ...job, user: 'a' } });
  }));

test('[DATA24] a first deploy is refused if no node has room for the group, beside other stacks', () =>
  withNodes(async (cluster, { store }) => {
    await assert.rejects(
      deploy(cluster, { db: reserving(2), web: reserving(2, { replicas: 2 }) }),
      /they reserve 6GiB of memory, and the best node, b, has room for 5GiB of memory. The largest is s_web, with 4GiB/,
    );
    await assert.rejects(deploy(cluster, { web: reserving(2, { replicas: 3 }) }), /6GiB/);
    const services = { db: reserving(2), web: reserving(2) };
    await assert.rejects(deploy(cluster, { ...services, db: reserving(2, on('a')) }), /node, a,/);
    await store.update((tx) => {
      const task = { resources: { reservations: { memoryBytes: 2 * GIB } } };
      tx.services.create(Service.create({ id: 'x', spec: { annotations: { name: 'x' }, task } }));
      const state = TaskState.RUNNING;
      tx.tasks.create(
        Task.create({
          id: 'x',
          serviceId: 'x',
          nodeId: 'b',
          desiredState: state,
          status: { state },
        }),
      );
    });
    await assert.rejects(deploy(cluster, services), /has room for 3GiB/);
  }));

test("[DATA24] under a stack's copies, a first deploy is refused only for a member that fits nowhere", () =>
  withNodes(async (cluster) => {
    const top = { 'x-skein': { copies: { count: 1 } } };
    const web = (gib: number) => ({ ...reserving(gib), volumes: ['files:/d'] });
    await assert.rejects(
      deploy(cluster, { db: reserving(2), web: web(6) }, { top }),
      /s_web.*6GiB/,
    );
    await deploy(cluster, { db: reserving(2), web: web(4) }, { top });
  }));

test('[DATA24] [DATA25] a job counts beside its dependencies, and the label is no reason for an update', () =>
  withNodes(async (cluster) => {
    const services = {
      db: reserving(2),
      migrate: { ...reserving(3), depends_on: ['db'] },
      web: {
        ...reserving(2),
        depends_on: { migrate: { condition: 'service_completed_successfully' } },
      },
    };
    await deploy(cluster, services);
    const peak = `0,${5 * GIB}`;
    assert.deepEqual(await labels(cluster, RESERVATIONS), {
      s_db: peak,
      s_migrate: peak,
      s_web: peak,
    });
    const lines = await deploy(cluster, { ...services, web: { ...services.web, ...reserving(4) } });
    assert.equal(lines['s_db'], 'unchanged');
    assert.doesNotMatch(lines['s_web'] ?? '', /data-group/);
  }));

test('[DATA25] older managers get no label for the reservations', () =>
  withNodes(async (cluster) => {
    await deploy(cluster, { db: reserving(2), web: reserving(2) }, { isOlder: true });
    assert.deepEqual(await labels(cluster, RESERVATIONS), {});
  }));
