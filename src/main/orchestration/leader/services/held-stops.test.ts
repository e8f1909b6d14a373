import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NodeSpecAvailability, type ServiceSpec } from '../../../../shared/wire/gen/specs.ts';
import { NodeStatusState, TaskState } from '../../../../shared/wire/gen/types.ts';
import type { Init } from '../../../../shared/wire/runtime.ts';
import { Fleet } from './testing/fleet.ts';
import { replicated } from './testing/words.ts';

const { ACTIVE, DRAIN } = NodeSpecAvailability;
const { READY, DOWN } = NodeStatusState;

const STARTS_FIRST = {
  'com.skein.defaults': 'compose',
  'skein.source': 'build',
  'skein.expose': '80',
};

const needing = (name: string, labels = {}): Init<ServiceSpec> => ({
  mode: replicated(1n),
  annotations: { labels: { ...labels, [`com.skein.depends-on.${name}`]: 'started' } },
});

/** `web` needs `api`, which needs the global `db`. All run on n1. */
async function chain(labels = {}): Promise<Fleet> {
  const fleet = new Fleet(1n, 1);
  void fleet.apply('a', { mode: { case: 'global', value: {} } }, 'db');
  void fleet.apply('a', needing('db', labels), 'api');
  void fleet.apply('a', needing('api', labels), 'web');
  await fleet.pass(20_000);
  assert.deepEqual(kept(fleet), ['api', 'db', 'web']);
  return fleet;
}

/** The services whose task on n1 is running and has not been told to stop. */
const kept = (fleet: Fleet): string[] =>
  fleet.store.head((view) =>
    view.tasks
      .byNode('n1')
      .filter((row) => row.state === TaskState.RUNNING && row.desiredState === TaskState.RUNNING)
      .map(({ serviceId }) => serviceId)
      .toSorted(),
  );

async function drain(fleet: Fleet, ms = 5000): Promise<void> {
  fleet.stops = false;
  fleet.setNode('n1', READY, DRAIN);
  await fleet.pass(ms);
}

async function endOld(fleet: Fleet, name: string): Promise<void> {
  const ids = fleet.store.head((view) =>
    view.tasks.byService(name).flatMap(({ id, nodeId }) => (nodeId === 'n1' ? id : [])),
  );
  for (const id of ids) fleet.endTask(id, TaskState.SHUTDOWN);
  await fleet.pass(1000);
}

test('[SVC130] a drain stops each task after the tasks that depend on it, also across a leader change', async () => {
  const fleet = await chain();
  fleet.addNode('n2');
  await drain(fleet);
  fleet.begin();
  await fleet.pass(5000);
  assert.deepEqual(kept(fleet), ['api', 'db']);
  await endOld(fleet, 'web');
  assert.deepEqual(kept(fleet), ['db']);
  assert.equal(fleet.running(), 0, 'the new web waits for the new api');
  await endOld(fleet, 'api');
  assert.deepEqual([kept(fleet), fleet.running()], [[], 1]);
});

test('[SVC130] in a drain, a start-first service is replaced before its dependencies are stopped', async () => {
  const fleet = await chain();
  fleet.startMs = () => 30_000;
  void fleet.apply('late 0', needing('api', STARTS_FIRST));
  await fleet.pass(60_000);
  fleet.addNode('n2');
  await drain(fleet, 25_000);
  assert.deepEqual(kept(fleet), ['api', 'db', 'web']);
  await fleet.pass(30_000);
  assert.deepEqual(kept(fleet), ['api', 'db']);
});

test('[SVC130] a drain stops tasks in dependency order even if their replacements find no node, and tries each replacement once', async () => {
  const fleet = await chain(STARTS_FIRST);
  const { created } = fleet;
  await drain(fleet, 60_000);
  assert.deepEqual([kept(fleet), fleet.created - created], [['api', 'db'], 3]);
  await endOld(fleet, 'web');
  assert.deepEqual(kept(fleet), ['db']);
});

test('[SVC131] a drain stops waiting for a dependent task after a timeout, or when its node is down', async () => {
  const stuck = await chain();
  await drain(stuck, 95_000);
  stuck.begin();
  assert.deepEqual(kept(stuck), ['api', 'db']);
  await stuck.pass(10_000);
  assert.deepEqual(kept(stuck), ['db']);

  const lost = await chain();
  lost.addNode('n2');
  await drain(lost);
  lost.setNode('n1', DOWN, DRAIN);
  await lost.pass(5000);
  assert.deepEqual([kept(lost), lost.running()], [[], 1]);
});

test('[SVC131] services in a cycle do not wait for each other', async () => {
  const fleet = await chain();
  await fleet.write((tx) => {
    const api = tx.services.get('api') ?? assert.fail();
    const labels = { ...api.spec.annotations.labels, 'com.skein.depends-on.web': 'started' };
    const annotations = { ...api.spec.annotations, labels };
    tx.services.update({ ...api, spec: { ...api.spec, annotations } });
  });
  await drain(fleet);
  assert.deepEqual(kept(fleet), ['db']);
});

test('[SVC130] a task that waits for its dependents keeps running if the drain is cancelled', async () => {
  const fleet = await chain();
  await drain(fleet);
  fleet.setNode('n1', READY, ACTIVE);
  await endOld(fleet, 'web');
  await fleet.pass(200_000);
  assert.deepEqual(kept(fleet).slice(0, 2), ['api', 'db']);
});
