/** Volumes that nodes have before any record knows them, under a real leader that gets the nodes' reports. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLog } from '../../../src/main/log.ts';
import { planRun } from '../../../src/main/orchestration/leader/runs/spec.ts';
import { dropMode } from '../../../src/main/workloads/volumes/settings/deployed-settings.ts';
import { listVolumes } from '../../../src/main/workloads/volumes/listing.ts';
import { serviceMounts } from '../../../src/main/workloads/volumes/mounts.ts';
import { NodeVolumes } from '../../../src/main/workloads/volumes/node-volumes.ts';
import { setMode } from '../../../src/main/workloads/volumes/operations.ts';
import { splitOf } from '../../../src/main/workloads/volumes/split.ts';
import { updatePolicy, volumeRecords } from '../../../src/main/workloads/volumes/stored.ts';
import { FACTS } from '../../../src/shared/model/nodes/facts.ts';
import { GROUP_CONSTRAINTS_LABEL } from '../../../src/shared/model/data/data-groups.ts';
import { MODE_LABEL } from '../../../src/shared/model/data/volumes.ts';
import { CreateRunRequest } from '../../../src/shared/wire/gen/runs.ts';
import { NodeSpecAvailability } from '../../../src/shared/wire/gen/specs.ts';
import { DIRECTORY_ORIGIN_LABEL } from '../../../src/shared/model/data/sent-archives.ts';
import { PlannedChange } from '../../../src/shared/wire/gen/consequences.ts';
import type { Init } from '../../../src/shared/wire/runtime.ts';
import { ambiguousVolumes } from '../../../src/main/workloads/volumes/ambiguous.ts';
import { MountType } from '../../../src/shared/wire/gen/types.ts';
import { VolumeMode } from '../../../src/shared/wire/gen/volume_records.ts';
import { ReportVolumesRequest } from '../../../src/shared/wire/gen/volumes.ts';
import { type Options, specOf } from './cluster.ts';
import { MovingCluster } from './moving-cluster.ts';

const { ACTIVE, DRAIN } = NodeSpecAvailability;
const FILES = 'files';
const SHARE = 'share';
const READER = { readonly: true } as const;

/** Three nodes. A volume with the data `SHARE` has driver options, and one that an engine has created is empty. */
class Lab extends MovingCluster {
  readonly nodes = new NodeVolumes(this.stage.leader().store, this.env, silentLog);
  /** The nodes whose reports do not arrive. */
  readonly silent = new Set<string>();

  /** @param data what the volume `data` holds, by node */
  static async with(data: Readonly<Record<string, string>>, silent: string[] = []): Promise<Lab> {
    const lab = new Lab(1n, 3);
    lab.stage.leader().inventory = lab.nodes;
    lab.onStart = () => undefined;
    for (const engine of lab.engines) {
      engine.plugins = [{ type: FACTS.mounts, name: 'paths' }];
      if (engine.id in data) engine.volumes.set('data', data[engine.id]!);
    }
    for (const id of silent) lab.silent.add(id);
    await lab.open();
    lab.nodes.start();
    for (const runner of lab.runners.values()) runner.start();
    lab.#report();
    // Placement avoids the busiest node, unless data leads there.
    for (const id of Object.keys(data))
      await lab.start(`busy-${id}`, { mounts: [], replicas: 4, constraints: [`node.id==${id}`] });
    return lab;
  }

  async start(name: string, options: Options = {}): Promise<string[]> {
    await this.deploy(name, options);
    await this.pass(20);
    return this.where(name);
  }

  /** Runs a command of a service that is not deployed. */
  async run(options: Options): Promise<string[]> {
    const request = CreateRunRequest.create({ spec: specOf('tool', options) });
    const { spec } = this.stage.store.view((view) => planRun(view, request, this.env.newId()));
    await this.during(this.stage.leader().control.ask('operator', 'CreateService', { spec }));
    await this.pass(10);
    return this.where(spec.annotations.name);
  }

  async elect(): Promise<void> {
    this.nodes.stop();
    this.stage.begin();
    this.nodes.start();
    await this.untilLed();
  }

  splitProblem(): string {
    return this.stage.store.view((view) => {
      const volume = listVolumes(view, () => undefined).find(({ name }) => name === 'data')!;
      const mounts = serviceMounts(view).get('data') ?? [];
      return (
        splitOf(view, volume, mounts, {
          reports: this.nodes.named('data'),
          nowMs: this.stage.nowMs(),
        })?.problem ?? ''
      );
    });
  }

  #report(): void {
    this.world.after(1000, () => this.#report());
    for (const { id, volumes: all, isCutOff } of this.engines) {
      if (isCutOff || this.silent.has(id)) continue;
      const volumes = Array.from(all, ([name, data]) => ({
        name,
        isLocal: data !== SHARE,
        size: { bytes: data.includes('#') ? 0 : data.length },
      }));
      this.nodes.report(id, ReportVolumesRequest.create({ volumes })).catch(this.world.fail);
    }
  }
}

const USERS: Readonly<Record<string, Options>> = {
  'a reader': READER,
  'three readers': { ...READER, replicas: 3 },
  'a reading job': { ...READER, isJob: true },
  'a writer': {},
};

for (const [user, options] of Object.entries(USERS)) {
  for (const data of [FILES, SHARE]) {
    test(`[VOL5] [VOL13] the node that has the volume gets ${user}: ${data}`, async () => {
      const lab = await Lab.with({ n2: data });
      assert.deepEqual(new Set(await lab.start('db', options)), new Set(['n2']));
      assert.equal(lab.records()[0]?.mode, data === FILES ? VolumeMode.FOLLOW : undefined);
    });
  }
}

test("[VOL5] a drain moves a readers' volume, and a later writer joins them", async () => {
  const lab = await Lab.with({ n2: FILES });
  await lab.start('db', { ...READER, replicas: 2 });
  await lab.setNode('n2', { availability: DRAIN });
  await lab.until('they have moved', () => /^(n[13]),\1$/.test(lab.where().join()));
  const { id, volumes } = lab.home().engine;
  assert.deepEqual([volumes.get('data'), await lab.start('writer')], [FILES, [id]]);
});

test('[VOL5] a reader waits for a holder that is down', async () => {
  const lab = await Lab.with({ n2: FILES });
  lab.runner('n2').engine.isCutOff = true;
  await lab.pass(120);
  assert.deepEqual(await lab.start('db', READER), []);
  assert.match(lab.errorOf(), /volume data, which is on node n2 \(down/);
});

test('[VOL15] readers are not tied to the empty volumes that they have created', async () => {
  const lab = await Lab.with({});
  await lab.start('db', { ...READER, replicas: 2 });
  assert.deepEqual(await lab.start('db', { ...READER, replicas: 3 }), ['n1', 'n2', 'n3']);
});

test('[VOL14] a volume that is empty on several nodes follows its first writer', async () => {
  const lab = await Lab.with({ n2: 'n2#1', n3: 'n3#1' });
  assert.deepEqual(await lab.start('db', { ...READER, replicas: 2 }), ['n2', 'n3']);
  const [nodeId] = await lab.start('writer');
  const [record] = lab.records();
  assert.deepEqual([record?.mode, record?.home?.nodeId], [VolumeMode.FOLLOW, nodeId]);
});

const GROUP = { 'com.skein.data': 'shared', 'com.skein.data-group': 'db' };

test("[VOL17] a group's first writer brings the readers to its node, and leaves other tasks alone", async () => {
  const lab = await Lab.with({});
  assert.deepEqual(await lab.start('db', { ...READER, replicas: 3 }), ['n1', 'n2', 'n3']);
  await lab.start('agent', { ...READER, replicas: 'global' });
  await lab.start('single', { ...READER, constraints: ['node.id==n2'] });
  const others = () => ['agent', 'single'].flatMap((name) => lab.wanted(name).map(({ id }) => id));
  const before = others();
  await lab.start('writer', { serviceLabels: GROUP, constraints: ['node.id==n2'] });
  assert.deepEqual([lab.where(), others(), lab.splitProblem()], [['n2', 'n2', 'n2'], before, '']);
});

test('[SPLIT7] readers that a writer has left on other nodes are a problem until they restart', async () => {
  const lab = await Lab.with({});
  await lab.start('db', { ...READER, replicas: 3 });
  assert.equal(lab.splitProblem(), '');
  await lab.start('writer', { constraints: ['node.id==n2'] });
  assert.match(lab.splitProblem(), /data is on n2, but tasks of db read .* on n1, n3\./);
  await lab.deploy('db', { ...READER, replicas: 3, image: 'next' });
  for (let second = 0; second < 60; second += 1) {
    await lab.pass(1);
    assert.equal(lab.splitProblem(), '');
  }
  assert.deepEqual(lab.where(), ['n2', 'n2', 'n2']);
});

test("[VOL18] a reader's empty volume moves to the node that its first writer needs", async () => {
  for (const needs of [{ constraints: ['node.id==n3'] }, { also: 'big' }]) {
    const lab = await Lab.with({});
    await lab.start('other', { volume: 'big', constraints: ['node.id==n3'] });
    assert.notDeepEqual(await lab.start('db', READER), ['n3']);
    await lab.deploy('writer', { ...needs, serviceLabels: GROUP });
    await lab.until('both run on n3', () => [lab.where(), lab.where('writer')].join() === 'n3,n3');
  }
});

test('[VOL14] tasks stay on the nodes that have a plain volume, and readers use them all', async () => {
  const lab = await Lab.with({ n2: FILES, n3: FILES });
  assert.deepEqual(await lab.start('db', { ...READER, replicas: 2 }), ['n2', 'n3']);
  await lab.setNode('n2', { availability: DRAIN });
  await lab.pass(30);
  assert.deepEqual([lab.where(), await lab.start('writer')], [['n3', 'n3'], ['n3']]);
});

const COMPOSE = { serviceLabels: { 'com.skein.defaults': 'compose' } };

test('[VOL19] a plan asks which of several volumes with files is right', async () => {
  const lab = await Lab.with({ n1: 'n1#1', n2: FILES, n3: FILES });
  const question = (options: Options, change: Init<PlannedChange> = {}): string =>
    lab.stage.store.view((view) => {
      const planned = PlannedChange.create({ specs: [specOf('db', options)], ...change });
      const found = [...ambiguousVolumes(view, lab.nodes, planned)];
      return found.flatMap(({ dangerous, text }) => (dangerous ? text : [])).join();
    });
  assert.match(question(COMPOSE), /^volume data has content on nodes n2, n3, and service db /);
  for (const options of [READER, { replicas: 0 }, { constraints: ['node.id!=n3'] }])
    assert.equal(question({ ...COMPOSE, ...options }), '');
  assert.equal(question({ ...COMPOSE, replicas: 'global' }), '');
  assert.equal(question({}), '', "Swarm's defaults");
  assert.equal(question(COMPOSE, { stack: 'other' }), '');
  for (const mode of [VolumeMode.PER_NODE, VolumeMode.LOOSE])
    assert.equal(question(COMPOSE, { deploy: { modes: [{ name: 'data', mode }] } }), '');
  const loose = { ...COMPOSE, labels: { [MODE_LABEL]: 'loose' } };
  assert.equal(question(loose), '');
  const modes = [{ name: 'data', mode: VolumeMode.FOLLOW }];
  assert.equal(question(loose, { deploy: { modes } }), question(COMPOSE));
  const specs = [specOf('db', COMPOSE), specOf('worker', COMPOSE)];
  assert.equal(question(COMPOSE, { specs }), question(COMPOSE), 'once for each volume');
  const group = { ...COMPOSE.serviceLabels, ...GROUP, [GROUP_CONSTRAINTS_LABEL]: 'node.id!=n3' };
  assert.equal(question({ serviceLabels: group }), '');
  for (const { volumes } of lab.engines) volumes.set('shop_db', FILES).set('nfs', FILES);
  lab.runner('n1').engine.volumes.set('nfs', SHARE);
  await lab.pass(2);
  const isAskedIn = (stack: string) =>
    question({ ...COMPOSE, volume: 'shop_db' }, { stack }) !== '';
  assert.deepEqual(['shop', 'sho'].map(isAskedIn), [true, false]);
  assert.equal(question({ ...COMPOSE, volume: 'nfs' }), '');
  for (const [stored, isNew] of [
    [READER, true],
    [{ replicas: 0 }, true],
    [{}, false],
  ] as const) {
    await lab.deploy('db', { ...COMPOSE, constraints: ['node.id==none'], ...stored });
    assert.equal(question(COMPOSE) !== '', isNew, JSON.stringify(stored));
  }
  await lab.remove('db');
  const sent = { ...COMPOSE, labels: { [DIRECTORY_ORIGIN_LABEL]: '0:0:755' } };
  assert.notEqual(question(sent), '');
  await lab.start('reader', { ...sent, ...READER, replicas: 0 });
  assert.equal(question(sent), '', 'a sent directory that was only read');
  await lab.start('first', COMPOSE);
  assert.equal(question(COMPOSE), '', 'the choice is made once');
});

test('[VOL14] a Compose service keeps to one of several volumes, and waits for its node', async () => {
  const lab = await Lab.with({ n2: FILES, n3: FILES });
  const [home = ''] = await lab.start('db', COMPOSE);
  assert.deepEqual(
    lab.records().map((record) => [record.mode, record.home?.nodeId]),
    [[VolumeMode.FOLLOW, home]],
  );
  lab.runner(home).engine.isCutOff = true;
  await lab.pass(180);
  assert.match(lab.errorOf(), new RegExp(`volume data, which is on node ${home} \\(down`));
});

test("[VOL14] of several volumes, a task gets the one on its other volume's node", async () => {
  for (const home of ['n2', 'n3']) {
    const lab = await Lab.with({ n2: FILES, n3: FILES });
    await lab.start('more', { mounts: [], replicas: 4, constraints: ['node.id==n1'] });
    await lab.start('most', { mounts: [], replicas: 8, constraints: [`node.id==${home}`] });
    lab.runner(home).engine.volumes.set('big', FILES);
    await lab.pass(2);
    assert.deepEqual(await lab.start('db', { ...COMPOSE, also: 'big' }), [home]);
  }
});

test('[VOL13] a task waits for a drained or lost node with options, also under a leader that has no report of it', async () => {
  const lab = await Lab.with({ n2: SHARE });
  await lab.start('db');
  assert.match(await lab.drainCause('n2', 'db'), /volume data, which is on node n2/);
  await lab.setNode('n2', { availability: DRAIN });
  await lab.pass(30);
  assert.match(lab.errorOf(), /volume data, which is on node n2 \(drained\)/);
  await lab.setNode('n2', { availability: ACTIVE });
  await lab.pass(30);
  assert.deepEqual(lab.where(), ['n2']);
  lab.runner('n2').engine.isCutOff = true;
  await lab.elect();
  await lab.pass(180);
  assert.match(lab.errorOf(), /volume data, which is on node n2 \(down/);
  await assert.rejects(lab.run({}), /node n2 \(down/);
  lab.runner('n3').engine.volumes.set('data', SHARE);
  await lab.until('it runs on the new holder', () => lab.where().includes('n3'));
});

test('[VOL13] a task waits if the volume with options was deleted from its last node', async () => {
  const lab = await Lab.with({ n2: SHARE });
  await lab.start('db');
  await lab.start('db', { replicas: 0 });
  const { volumes } = lab.runner('n2').engine;
  volumes.delete('data');
  await lab.pass(5);
  await lab.elect();
  assert.deepEqual(await lab.start('db'), []);
  assert.match(lab.errorOf(), /volume data, which had driver options and was deleted from node n2/);
  volumes.set('data', SHARE);
  await lab.pass(10);
  assert.deepEqual(lab.where(), ['n2']);
  await lab.start('db', { replicas: 0 });
  volumes.delete('data');
  await lab.pass(5);
  assert.deepEqual(await lab.start('db'), []);
  await lab.write((tx) => void setMode(tx, 'data', VolumeMode.FOLLOW, lab.env.newId));
  await lab.pass(10);
  assert.equal(lab.where().length, 1);
});

test('[VOL13] a chosen mode, global mode and the constraints of a new service keep their rules', async () => {
  const lab = await Lab.with({ n2: SHARE });
  await lab.start('db');
  assert.deepEqual(await lab.start('agent', { replicas: 'global' }), ['n1', 'n2', 'n3']);
  assert.deepEqual(await lab.start('apart', { constraints: ['node.id==n1'] }), ['n1']);
  assert.equal(lab.splitProblem(), '');
  assert.deepEqual(await lab.start('db', { constraints: ['node.id!=n2'] }), ['n2']);
  assert.match(lab.errorOf(), /node n2 \(excluded by the constraints\)/);
  await lab.write((tx) => void setMode(tx, 'data', VolumeMode.PER_NODE, lab.env.newId));
  assert.equal(new Set(await lab.start('db', { replicas: 3 })).size, 3);
});

test("[VOL5] [VAPI86] with Compose's defaults, a volume whose per-node is dropped follows its task", async () => {
  const lab = await Lab.with({});
  await lab.write((tx) => void setMode(tx, 'data', VolumeMode.PER_NODE, lab.env.newId));
  const [nodeId] = await lab.start('db', COMPOSE);
  await lab.write((tx) => dropMode(tx, 'data', lab.env.newId));
  await lab.pass(10);
  const [record] = lab.records();
  assert.deepEqual([record?.mode, record?.home?.nodeId], [VolumeMode.FOLLOW, nodeId]);
});

test("[VOL13] the task's other volume comes to the node with options, and does not leave it", async () => {
  const lab = await Lab.with({ n2: SHARE });
  const serviceLabels = { 'com.skein.data': 'shared' };
  assert.notDeepEqual(await lab.start('worker', { volume: 'up', serviceLabels }), ['n2']);
  await lab.deploy('db', { also: 'up', serviceLabels });
  await lab.until('both run on n2', () => [lab.where(), lab.where('worker')].join() === 'n2,n2');
  await lab.setNode('n2', { availability: DRAIN });
  await lab.pass(300);
  assert.equal(lab.home('up').engine.id, 'n2');
});

test('[VOL15] [SPLIT6] [SPLIT7] an upgrade moves no task from a namesake, and the next task finds the volume', async () => {
  for (const [data, options] of [
    [FILES, READER],
    [SHARE, READER],
    [SHARE, {}],
  ] as const) {
    // An inventory without reports places tasks as version 0.6 did.
    const lab = await Lab.with({ n2: data });
    lab.stage.leader().inventory = undefined;
    for (const { id } of lab.engines) lab.silent.add(id);
    await lab.elect();
    await lab.pass(30);
    const mark = { mode: VolumeMode.PER_NODE };
    if (data === SHARE) await lab.write((tx) => updatePolicy(tx, 'data', mark, lab.env.newId));
    assert.notDeepEqual(await lab.start('db', options), ['n2']);
    // Version 0.6 gave no record to the reader of a reported volume.
    for (const { id } of lab.records()) await lab.write((tx) => volumeRecords.remove(tx, id));
    const [task] = lab.wanted('db');
    lab.stage.leader().inventory = lab.nodes;
    lab.silent.clear();
    await lab.elect();
    await lab.pass(120);
    assert.deepEqual([lab.wanted('db')[0]?.id, lab.where()], [task?.id, [task?.nodeId]]);
    assert.match(
      lab.splitProblem(),
      data === SHARE ? /with driver options on n2/ : /data is on n2, but tasks of db read/,
    );
    assert.deepEqual(await lab.start('db', { ...options, image: 'next' }), ['n2']);
    assert.equal(lab.splitProblem(), '');
  }
});

test('[VOL16] a task with a volume that has no record waits until each node has reported', async () => {
  const lab = await Lab.with({ n2: FILES }, ['n2']);
  assert.deepEqual(await lab.start('db', READER), []);
  assert.match(lab.errorOf(), /node n2 may have it, and has yet to list its volumes/);
  const mounts = [{ type: MountType.TMPFS, target: '/tmp' }];
  assert.equal((await lab.start('web', { mounts })).length, 1);
  lab.silent.clear();
  await lab.pass(10);
  assert.deepEqual(lab.where(), ['n2']);
});

test('[RUN2] a run of a service that is not deployed finds a reader, a record and a reported volume', async () => {
  for (const data of [FILES, SHARE])
    assert.deepEqual(await (await Lab.with({ n2: data })).run({}), ['n2']);
  const lab = await Lab.with({});
  const reader = await lab.start('db', READER);
  assert.deepEqual([await lab.run({}), await lab.run(READER)], [reader, reader]);
});
