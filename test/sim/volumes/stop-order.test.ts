/** Moves and drains stop dependents first. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NodeSpecAvailability } from '../../../src/shared/wire/gen/specs.ts';
import { VolumeOperationStep } from '../../../src/shared/wire/gen/volume_records.ts';
import { needing } from '../stop-order.ts';
import { MovingCluster } from './moving-cluster.ts';

const { ACTIVE, PAUSE, DRAIN } = NodeSpecAvailability;

/** `web` shares the volume of `db`, and needs it through `api`, which runs elsewhere. */
async function shop(): Promise<MovingCluster> {
  const cluster = await MovingCluster.withDb();
  const constraints = [`node.id!=${cluster.home().engine.id}`];
  await cluster.deploy('api', { mounts: [], constraints, serviceLabels: needing('db') });
  await cluster.deploy('web', { readonly: true, serviceLabels: needing('api') });
  await cluster.pass(20);
  assert.deepEqual(cluster.where('web'), cluster.where('db'));
  return cluster;
}

test('[SVC130] a move stops a dependent first, under a new leader too, and no other service', async () => {
  for (const hasElection of [false, true]) {
    const cluster = await shop();
    const [api, db] = ['api', 'db'].map((name) => cluster.wanted(name)[0]?.id);
    cluster.home().engine.stopMs = 20_000;
    await cluster.move();
    await cluster.until(
      'the stop',
      () => cluster.record().operation?.step === VolumeOperationStep.STOPPING,
    );
    if (hasElection) cluster.stage.begin();
    await cluster.until('web ends', () => cluster.where('web').length === 0);
    await cluster.pass(5);
    assert.equal(cluster.where('db').length, 1, 'db was told to stop only now');
    assert.notEqual(cluster.wanted('db')[0]?.id, db);
    await cluster.settle();
    assert.equal(cluster.wanted('api')[0]?.id, api);
  }
});

test('[VMOV140] a slow dependent that a drain stops does not keep the services of a move down', async () => {
  const cluster = await shop();
  const { engine } = cluster.home();
  for (const other of cluster.others())
    await cluster.setNode(other.engine.id, { availability: PAUSE });
  await cluster.deploy('worker', { mounts: [], serviceLabels: needing('db') });
  await cluster.pass(10);
  for (const other of cluster.others())
    await cluster.setNode(other.engine.id, { availability: ACTIVE });
  engine.stopMs = 80_000;
  await cluster.setNode(engine.id, { availability: DRAIN });
  await cluster.pass(1);
  engine.stopMs = 1000;
  await cluster.until('the worker ends', () => {
    assert.deepEqual([cluster.where('web'), cluster.where('db')], [[engine.id], [engine.id]]);
    return !cluster.where('worker').includes(engine.id);
  });
  await cluster.until('the move', () => cluster.home().engine !== engine);
  await cluster.settle();
});

/** `web` has its own volume, on the node of `db` or on another. */
async function withUploads(where: 'together' | 'apart'): Promise<MovingCluster> {
  const cluster = await MovingCluster.withDb({}, 1n, 4);
  const excluded = where === 'together' ? cluster.others() : [cluster.home()];
  for (const { engine } of excluded) await cluster.setNode(engine.id, { availability: PAUSE });
  await cluster.deploy('web', { volume: 'uploads', serviceLabels: needing('db') });
  await cluster.pass(10);
  for (const { engine } of excluded) await cluster.setNode(engine.id, { availability: ACTIVE });
  return cluster;
}

test('[VMOV141] a drain does not stop an application with a volume while its moved database is starting', async () => {
  const cluster = await withUploads('together');
  const { engine } = cluster.home();
  const [web] = cluster.wanted('web');
  // So that `db` moves first.
  await cluster.move();
  await cluster.setNode(engine.id, { availability: DRAIN });
  for (const other of cluster.engines) other.staysStarting = () => true;
  await cluster.pass(120);
  assert.notEqual(cluster.home().engine, engine);
  assert.equal(cluster.wanted('web')[0]?.id, web?.id);
  for (const other of cluster.engines) other.staysStarting = () => false;
  cluster.home().engine.crash(cluster.home().engine.running[0] ?? assert.fail());
  await cluster.until('web moves', () => cluster.home('uploads').engine !== engine, 60);
});

test('[SVC130] a failover waits neither for a dependent nor for the move that this dependent holds up', async () => {
  const cluster = await withUploads('apart');
  await cluster.setCopies(1);
  await cluster.pass(30);
  const [home, { engine }] = [cluster.home(), cluster.home('uploads')];
  const [web] = engine.running;
  const stops = (name: string) => () =>
    cluster.record(name).operation?.step === VolumeOperationStep.STOPPING;
  engine.stopMs = 90_000;
  await cluster.move('', 'uploads');
  await cluster.pass(1);
  await cluster.move();
  await cluster.until('both moves stop', () => stops('uploads')() && stops('data')());
  await cluster.pass(5);
  assert.deepEqual(cluster.where('db'), [home.engine.id]);
  home.kill(false);
  await cluster.pass(25);
  await cluster.failOver();
  await cluster.settle();
  assert.ok(web?.isRunning);
});
