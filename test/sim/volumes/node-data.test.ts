/** Bind mounts and anonymous volumes under a real leader. The tests report for the nodes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { heldBy, heldText } from '../../../src/main/workloads/volumes/held.ts';
import { beginMove } from '../../../src/main/workloads/volumes/moves/begin.ts';
import { adoptDirectory } from '../../../src/main/workloads/volumes/node-data/adopt.ts';
import { listServiceData } from '../../../src/main/workloads/volumes/node-data/listing.ts';
import {
  bindRecords,
  serviceMountsRecords,
} from '../../../src/main/workloads/volumes/node-data/stored.ts';
import { believeMounts } from '../../../src/main/workloads/volumes/node-data/reports.ts';
import { realEnv } from '../../../src/main/env.ts';
import { DEFAULTS_LABEL } from '../../../src/shared/model/compose-defaults.ts';
import { DATA_LABEL, FILES_LABEL, SHARED } from '../../../src/shared/model/data/data-sharing.ts';
import { startedSpec, stoppedSpec } from '../../../src/shared/model/stopped.ts';
import { withNeeds } from '../../../src/shared/model/depends-on.ts';
import { BIND_LABEL, VOLUMES_FROM_LABEL } from '../../../src/shared/model/data/node-data.ts';
import {
  AdoptDirectoryRequest,
  ReportMountsRequest,
  type TaskMounts,
} from '../../../src/shared/wire/gen/mounts.ts';
import { NodeSpecAvailability, ServiceSpec } from '../../../src/shared/wire/gen/specs.ts';
import {
  type Mount,
  MountType,
  NodeDescription,
  TaskState,
  UpdateConfigUpdateOrder,
} from '../../../src/shared/wire/gen/types.ts';
import type { Init } from '../../../src/shared/wire/runtime.ts';
import { alone } from '../leader/alone.ts';
import { EPOCH_MS, World } from '../world.ts';
import { VolumeCluster } from './cluster.ts';
import { whyTiedDown } from '../../../src/main/workloads/volumes/moves/bind-ties.ts';
import { leftFiles } from '../../../src/main/workloads/volumes/moves/left-files.ts';
import { volumeRecords } from '../../../src/main/workloads/volumes/stored.ts';
import { keptVersionsOf, mountLabelKey } from '../../../src/shared/model/data/mount-labels.ts';
import { FACTS } from '../../../src/shared/model/nodes/facts.ts';
import { PlannedChange } from '../../../src/shared/wire/gen/consequences.ts';
import { VolumeRecordState } from '../../../src/shared/wire/gen/volume_records.ts';
import { Secret } from '../../../src/shared/wire/gen/objects.ts';
import { mountsOf } from '../../../src/shared/model/tasks/docker-socket.ts';
import { anonymousRecords } from '../../../src/main/workloads/volumes/node-data/anonymous-records.ts';
import { adopt as adoptVolume, reset } from '../../../src/main/workloads/volumes/operations.ts';
import { failoverGroupOf, groupOf } from '../../../src/main/workloads/volumes/moves/groups.ts';
import type { VolumeInventory } from '../../../src/main/workloads/volumes/inventory.ts';
import { FilePart } from '../../../src/shared/wire/gen/volumes.ts';

const { ACTIVE, DRAIN, PAUSE } = NodeSpecAvailability;

const bind = (source: string, readonly = false): Init<Mount> => ({
  type: MountType.BIND,
  source,
  target: source,
  readonly,
});

type Options = {
  readonly mounts?: readonly Init<Mount>[];
  readonly image?: string;
  readonly replicas?: number;
  readonly labels?: Readonly<Record<string, string>>;
  readonly constraints?: readonly string[];
  readonly forceUpdate?: number;
  /** The label of the sent file /f. */
  readonly file?: string;
  readonly update?: Init<ServiceSpec>['update'];
};

function specOf(name: string, options: Options): ServiceSpec {
  const { mounts = [bind('/srv/db')], image = 'db', replicas = 1, labels = {} } = options;
  const { constraints = [], forceUpdate = 0, update } = options;
  const sent = options.file !== undefined && {
    labels: { [mountLabelKey('file', '/f')]: options.file },
    secrets: [
      { secretId: 'f', secretName: 'f', target: { case: 'file', value: { name: '/f' } } as const },
    ],
  };
  const runtime = { case: 'container', value: { image, mounts, ...sent } } as const;
  return ServiceSpec.create({
    annotations: { name, labels },
    mode: { case: 'replicated', value: { replicas: BigInt(replicas) } },
    task: { runtime, placement: { constraints }, forceUpdate },
    update,
  });
}

async function open(historyLimit = 5, inventory?: VolumeInventory) {
  const world = new World(1n, undefined, EPOCH_MS);
  const cluster = new VolumeCluster(world, alone(world), 3);
  if (inventory !== undefined) {
    cluster.stage.leader().inventory = inventory;
    for (const engine of cluster.engines)
      engine.plugins = [{ type: FACTS.mounts, name: 'file-copies' }];
  }
  await cluster.open(historyLimit);
  const pass = (seconds: number) => world.pass(seconds * 1000);
  const store = async (name: string, options: Options = {}) => {
    const { control } = cluster.stage.leader();
    const [spec, known] = [specOf(name, options), cluster.service(name)];
    if (known === undefined)
      await cluster.during(control.ask('operator', 'CreateService', { spec }));
    else {
      const request = { serviceId: known.id, serviceVersion: known.meta.version, spec };
      await cluster.during(control.ask('operator', 'UpdateService', request));
    }
    assert.deepEqual(cluster.service(name)?.spec, spec);
  };
  const deploy = async (name: string, options?: Options) => {
    await store(name, options);
    await pass(20);
  };
  const where = (name = 'db') => cluster.runsOn(name).map(({ id }) => id);
  const running = (name = 'db') => {
    const [engine] = cluster.runsOn(name);
    const container = engine?.running.find(({ task }) => task.serviceAnnotations.name === name);
    assert(engine !== undefined && container !== undefined, `${name} does not run`);
    return { engine, container };
  };
  const crash = async () => {
    const { engine, container } = running();
    engine.crash(container);
    await pass(20);
  };
  const report = (found: Init<TaskMounts>, nodeId = running().engine.id) => {
    const tasks = [{ taskId: running().container.task.id, ...found }];
    const request = ReportMountsRequest.create({ tasks });
    const env = { ...realEnv, nowMs: cluster.stage.nowMs };
    return cluster.write((tx) => believeMounts(tx, nodeId, request, env));
  };
  const set = async (nodeId: string, availability: NodeSpecAvailability) => {
    await cluster.setNode(nodeId, { availability });
    await pass(20);
  };
  /** The busiest node is the last that placement would choose. */
  const crowd = (nodeId: string) =>
    deploy('busy', { mounts: [], replicas: 4, constraints: [`node.id==${nodeId}`] });
  const adopt = async (path: string, nodeId: string) => {
    const request = AdoptDirectoryRequest.create({ path, nodeId });
    const nowMs = cluster.stage.store.view((view) =>
      Math.max(...view.tasks.byService(cluster.service('db')?.id ?? '').map((t) => t.createdAtMs)),
    );
    await cluster.write((tx) => void adoptDirectory(tx, request, nowMs));
    await pass(20);
  };
  const errorOf = (name = 'db') => cluster.wanted(name)[0]?.status.err ?? '';
  const data = () => cluster.stage.store.view(listServiceData);
  return {
    cluster,
    pass,
    store,
    deploy,
    where,
    running,
    crash,
    report,
    set,
    crowd,
    adopt,
    errorOf,
    data,
  };
}

async function withDb(options?: Options, historyLimit?: number) {
  const opened = await open(historyLimit);
  await opened.deploy('db', options);
  const home = opened.running().engine.id;
  return { ...opened, home, other: home === 'n1' ? 'n2' : 'n1' };
}

test('[BIND1] [BIND24] a task stays with its directory through crashes, updates, elections and removal', async () => {
  const { cluster, pass, deploy, where, crash, crowd, home } = await withDb({}, 0);
  await crowd(home);
  for (let i = 0; i < 6; i++) await crash();
  assert.deepEqual(where(), [home]);
  cluster.stage.begin();
  await pass(30);
  await deploy('db', { image: 'next' });
  assert.deepEqual(where(), [home]);
  await cluster.remove('db');
  await pass(20);
  assert.deepEqual(
    cluster.stage.store.view((view) => serviceMountsRecords.all(view)),
    [],
  );
  await deploy('db');
  assert.deepEqual(where(), [home]);
  await deploy('db', { mounts: [bind('/srv/renamed')] });
  assert.deepEqual(where(), [home]);
});

const WATCHER = { mounts: [bind('/proc', true)], labels: { [DEFAULTS_LABEL]: 'compose' } };

test('[BIND16] a service that watches its host waits for it, until a constraint names another', async () => {
  const { cluster, deploy, where, crash, crowd, set, errorOf, home, other } = await withDb(
    WATCHER,
    0,
  );
  await crowd(home);
  await crash();
  await deploy('db', { ...WATCHER, image: 'next' });
  assert.deepEqual(where(), [home]);
  await set(home, DRAIN);
  cluster.stage.begin();
  await set(other, ACTIVE);
  assert.deepEqual(where(), []);
  assert.match(errorOf(), /\/proc of the host that it watches, node \S+ \(drained\)/);
  await set(home, ACTIVE);
  assert.deepEqual(where(), [home]);
  await set(home, DRAIN);
  await deploy('db', { ...WATCHER, constraints: [`node.id==${other}`] });
  assert.deepEqual(where(), [other]);
});

test('[BIND25] a dependent leaves the host for which a watcher waits', async () => {
  const { deploy, where, set, home, other } = await withDb(WATCHER);
  for (const id of ['n1', 'n2', 'n3']) if (id !== home) await set(id, PAUSE);
  const labels = withNeeds({}, [{ name: 'db', condition: 'started' }]);
  await deploy('charts', { mounts: [], labels });
  assert.deepEqual(where('charts'), [home]);
  await set(other, ACTIVE);
  await set(home, DRAIN);
  assert.deepEqual([where(), where('charts')], [[], [other]]);
});

test("[BIND16] an unpinned watcher, one with Swarm's defaults and a mount below /sys do not wait", async () => {
  for (const change of [
    { labels: { ...WATCHER.labels, [BIND_LABEL]: 'unpinned' } },
    { labels: {} },
    { mounts: [bind('/sys/fs/cgroup', true)] },
  ]) {
    const { running, set, home } = await withDb({ ...WATCHER, ...change });
    await set(home, DRAIN);
    assert.notEqual(running().engine.id, home);
  }
});

test('[BIND21] the replica with the directory stays when the service is scaled up and down', async () => {
  const { deploy, where, crowd, home } = await withDb();
  await crowd(home);
  await deploy('db', { replicas: 3 });
  assert.deepEqual(where(), ['n1', 'n2', 'n3']);
  await deploy('db', { replicas: 1, image: 'next' });
  assert.deepEqual(where(), [home]);
});

test('[BIND22] a service from an older leader moves as before, until a label pins it', async () => {
  const { cluster, deploy, where, set, home, data } = await withDb();
  await cluster.write((tx) => {
    for (const { id } of serviceMountsRecords.all(tx)) serviceMountsRecords.remove(tx, id);
    for (const { id } of bindRecords.all(tx)) bindRecords.remove(tx, id);
  });
  await deploy('db', { image: 'next', constraints: [`node.id==${home}`] });
  await deploy('db', { image: 'next' });
  await set(home, DRAIN);
  const [now = ''] = where();
  assert.ok(now !== '' && now !== home);
  const directories = [{ path: '/srv/db', hostname: now, nodeIds: [now], leftOn: home }];
  assert.partialDeepStrictEqual(data(), [{ service: 'db', stays: false, directories }]);
  await deploy('db', { image: 'next', labels: { [BIND_LABEL]: 'pinned' } });
  await set(now, DRAIN);
  assert.deepEqual(where(), []);
});

test('[BIND2] read-only mounts, sockets, and what the node reports as portable do not pin', async () => {
  const mounts = [
    bind('/srv/db'),
    bind('/etc/app', true),
    bind('/run/x.sock'),
    bind('/etc/localtime'),
  ];
  const { where, report, set, home, other, data, errorOf } = await withDb({ mounts });
  await report({ portableTargets: ['/srv/db'] }, other);
  assert.equal(data().length, 1, 'another node was believed');
  await report({ portableTargets: ['/srv/db'] });
  await set(home, DRAIN);
  assert.deepEqual([where().length, data()], [1, []]);
  // The share is not mounted there.
  await report({ localTargets: ['/srv/db'] });
  await set(where()[0] ?? '', DRAIN);
  assert.match(errorOf(), /^waiting for directory \/srv\/db /);
});

test('[BIND2] a file stays portable when its service is scaled down to one replica', async () => {
  const { deploy, where, report, set } = await withDb({ replicas: 3 });
  await report({ portableTargets: ['/srv/db'] });
  await deploy('db');
  await set(where()[0] ?? '', DRAIN);
  assert.equal(where().length, 1);
});

test('[BIND3] services that share a directory run together, in whichever order they come', async () => {
  const { store, pass, where } = await open();
  await store('web', { mounts: [bind('/srv/app/public', true)] });
  await store('app', { mounts: [bind('/srv/app/')] });
  await store('cron', { mounts: [bind('/srv/app/spool')] });
  // Once these are placed, an unrelated task prefers another node.
  await pass(20);
  await store('monitor', { mounts: [bind('/srv', true)] });
  await pass(20);
  const [home = ''] = where('app');
  assert.deepEqual([where('web'), where('cron')], [[home], [home]]);
  assert.notEqual(where('monitor')[0], home);
  await store('own', { mounts: [bind('/srv/app')], constraints: [`node.id!=${home}`] });
  await pass(20);
  assert.equal(where('own').length, 1);
});

test('[BIND23] a node that rejects the first task does not become the home', async () => {
  const { cluster, store, pass, where } = await open();
  const [first] = cluster.engines;
  assert(first !== undefined);
  for (const id of ['n2', 'n3']) await cluster.setNode(id, { availability: PAUSE });
  first.isCutOff = true;
  await store('db');
  await pass(0.5);
  const [task] = cluster.wanted('db');
  assert.equal(task?.nodeId, 'n1');
  await cluster.write((tx) => tx.tasks.patch(task.id, { state: TaskState.REJECTED }));
  await cluster.setNode('n1', { availability: PAUSE });
  await cluster.setNode('n2', { availability: ACTIVE });
  await pass(60);
  assert.deepEqual(where(), ['n2']);
});

test('[BIND4] a task waits for the node with its directory, and says why and what helps', async () => {
  const { pass, deploy, where, running, set, home, errorOf } = await withDb();
  const { engine } = running();
  const lead = `^waiting for directory /srv/db \\(a bind mount\\), which is on node ${home} `;
  await deploy('db', { constraints: [`node.id!=${home}`] });
  assert.deepEqual(where(), [home]);
  assert.match(errorOf(), new RegExp(`${lead}\\(excluded by the constraints\\)`));
  await deploy('db');
  await set(home, DRAIN);
  assert.deepEqual(where(), []);
  assert.match(errorOf(), new RegExp(`${lead}\\(drained\\).*skein volume adopt /srv/db NODE`));
  engine.isCutOff = true;
  await pass(60);
  await set(home, ACTIVE);
  assert.match(errorOf(), new RegExp(`${lead}\\(down.*${BIND_LABEL}=unpinned`));
  await deploy('db', { labels: { [BIND_LABEL]: 'unpinned' } });
  assert.equal(where().length, 1);
});

test('[BIND5] adopt moves every service that shares the directory, and pins them there', async () => {
  const { deploy, where, crash, crowd, adopt, other } = await withDb();
  await deploy('web', { mounts: [bind('/srv/db/public', true)] });
  await adopt('/srv/db', other);
  await crowd(other);
  await crash();
  assert.deepEqual([where(), where('web')], [[other], [other]]);
  await assert.rejects(adopt('/srv/none', other), /no service has used it/);
});

test('[BIND6] a volume does not move away from a directory, and is told to follow it', async () => {
  const volumeOptions = { labels: { 'com.docker.stack.namespace': 'shop' } };
  const volume = { type: MountType.VOLUME, source: 'data', target: '/data', volumeOptions };
  const { cluster, where, adopt, errorOf, other } = await withDb({
    mounts: [volume, bind('/srv/db')],
  });
  const request = { id: cluster.records()[0]?.id ?? '', nodeId: other };
  await assert.rejects(
    cluster.write((tx) => void beginMove(tx, realEnv, request)),
    /also uses the bind mount \/srv\/db on node n\d, which does not move/,
  );
  await adopt('/srv/db', other);
  assert.deepEqual(where(), []);
  assert.match(
    errorOf(),
    new RegExp(`while directory /srv/db is on .*"skein volume move data ${other}"`),
  );
});

const DATA = {
  type: MountType.VOLUME,
  source: 'data',
  target: '/data',
  volumeOptions: { labels: { 'com.docker.stack.namespace': 'shop' } },
};

/** A service that has changed its sent file. */
async function withChangedFile(options: Options, isChanged = true, inventory?: VolumeInventory) {
  const opened = await open(undefined, inventory);
  const { cluster, running } = opened;
  const secret = Secret.create({ id: 'f', spec: { annotations: { name: 'f' } } });
  await cluster.write((tx) => tx.secrets.create(secret));
  await opened.deploy('db', options);
  if (isChanged) await opened.report({ changedFiles: [{ target: '/f', path: '/state/f' }] });
  const home = running().engine.id;
  const findings = (change: Init<PlannedChange>): string =>
    cluster.stage.store.view((view) => {
      const facts = { services: [...view.services.all()], nodeIdsOf: () => [home] };
      const found = [...leftFiles(view, facts, PlannedChange.create(change))];
      return found.map(({ severity, text }) => `${severity}: ${text}`).join('\n');
    });
  return { ...opened, findings, home, other: home === 'n1' ? 'n2' : 'n1' };
}

for (const [file, isChanged, others] of [
  ['rw,state:./app.db', false, 0],
  ['rw:./orders.json', true, 0],
  ['rw:./nginx.conf', false, 1],
  ['ro,state:./app.db', true, 1],
] as const) {
  test(`[DATA1] [DATA2] a routed task with the ${isChanged ? 'changed' : 'unchanged'} file ${file} starts beside ${others} others`, async () => {
    const labels = { 'com.skein.route.0': 'shop.test', 'com.skein.update-defaults': 'routed' };
    const options = { mounts: [], file, labels };
    const { cluster, deploy, running } = await withChangedFile(options, isChanged);
    running().engine.stopMs = 8000;
    const found: number[] = [];
    cluster.onStart = (engine) => void found.push(engine.running.length);
    await deploy('db', { ...options, image: 'next' });
    assert.deepEqual(found, [others]);
  });
}

test('[DATA1] a renamed service waits until the old one has left its file', async () => {
  const options = { mounts: [], file: 'rw,state:./app.db', constraints: ['node.id==n1'] };
  const { cluster, store, pass, running, where, errorOf } = await withChangedFile(options);
  running().engine.stopMs = 8000;
  await cluster.remove('db');
  await store('renamed', options);
  await pass(5);
  assert.match(errorOf('renamed'), /^waiting for file \.\/app\.db: task \w+ of db may still be/);
  await pass(20);
  assert.deepEqual(where('renamed'), ['n1']);
});

test('[BIND15] a volume does not leave a changed state file, unless the service is unpinned', async () => {
  const options = { mounts: [DATA], file: 'rw,state:./acme.json' };
  const { cluster, where, set, deploy, data, findings, home, other } =
    await withChangedFile(options);
  const request = { id: cluster.records()[0]?.id ?? '', nodeId: other };
  const whyTied = () =>
    cluster.stage.store.view((view) => whyTiedDown(view, volumeRecords.all(view)));
  await assert.rejects(
    cluster.write((tx) => void beginMove(tx, realEnv, request)),
    /changed file \.\/acme\.json, which does not move.*\/state\/f on node .*=unpinned/,
  );
  assert.deepEqual(
    data()[0]?.stateFiles.map(({ path, nodeIds }) => [path, nodeIds]),
    [['./acme.json', [home]]],
  );
  await set(home, DRAIN);
  assert.deepEqual([where(), cluster.records()[0]?.home?.nodeId], [[home], home]);
  await set(home, ACTIVE);
  await deploy('db', { ...options, labels: { [BIND_LABEL]: 'unpinned' } });
  assert.equal(whyTied(), undefined);
  assert.match(
    findings({ movedVolumeId: request.id }),
    /^warning: .*without its changes to \.\/acme/,
  );
});

test('[BIND30] a task waits if its volume has come to another node than its state file', async () => {
  const { cluster, where, crash, errorOf, other } = await withChangedFile({
    mounts: [DATA],
    file: 'rw,state:./acme.json',
  });
  await cluster.write((tx) => {
    for (const { id, value } of volumeRecords.all(tx))
      volumeRecords.update(tx, id, {
        ...value,
        home: value.home && { ...value.home, nodeId: other, hostname: other },
      });
  });
  await crash();
  assert.deepEqual(where(), []);
  assert.match(errorOf(), /file \.\/acme\.json, which is on node .*other data .* is elsewhere/);
});

test('[BIND30] a service whose volume is on another node keeps running when it begins to share a file, unless that is a state file or it has not run there', async () => {
  const labels = { [DATA_LABEL]: SHARED, [FILES_LABEL]: 'true' };
  for (const [file, name, runs] of [
    ['rw:./a.conf', 'web', true],
    ['rw:./a.conf', 'new', false],
    ['rw,state:./app.db', 'web', false],
  ] as const) {
    const { cluster, deploy, running, other } = await withChangedFile({ mounts: [], file, labels });
    await deploy('web', { mounts: [DATA], labels, constraints: [`node.id==${other}`] });
    await deploy(name, { mounts: [DATA], labels, file });
    const hasFile =
      cluster.runsOn(name).length > 0 &&
      keptVersionsOf(running(name).container.task.spec).length > 0;
    assert.equal(hasFile, runs, `${name} ${file}`);
  }
});

test('[BIND15] a drain is refused for a state file that nodes cannot copy, and warns of another changed file', async () => {
  const state = await withChangedFile({ mounts: [], file: 'rw,state:./acme.json' });
  const drain = { nodeId: state.home };
  assert.match(state.findings({ drain }), /^refusal: service db would stop.*acme\.json/m);
  assert.match(state.findings({ drain }), /^failure: cannot move service db: .*acme\.json/m);
  assert.equal(state.findings({ drain: { ...drain, leaveVolumes: true } }), '');
  assert.match(await state.cluster.drainCause(state.home, 'db'), /file \.\/acme\.json/);
  assert.equal(state.findings({ drain: { nodeId: state.other } }), '');
  const { findings, home } = await withChangedFile({ mounts: [], file: 'rw:./a.conf' });
  assert.match(
    findings({ drain: { nodeId: home } }),
    /^warning: .*without its changes to \.\/a\.conf.*$/,
  );
});

/** A service with a changed file, on nodes that copy files. */
async function withCopiedFile(options: Options = {}, isChanged = true) {
  /** By node. A node's entry in `errors` is its answer to each order. */
  const [files, errors] = [new Map<string, string>(), new Map<string, string>()];
  const askForFile: VolumeInventory['askForFile'] = async (nodeId, order) => {
    if (errors.has(nodeId)) return errors.get(nodeId);
    if ('writeFile' in order) files.set(nodeId, Buffer.from(order.writeFile.data).toString());
    const text = files.get(nodeId);
    return text === undefined
      ? undefined
      : FilePart.create({ path: '/state/f', data: Buffer.from(text), isLast: true });
  };
  const spec = { mounts: [], file: 'rw:./db.json', ...options };
  const opened = await withChangedFile(spec, isChanged, { holders: () => [], askForFile });
  if (isChanged) files.set(opened.home, 'ana');
  /** What each task has found at its start. */
  const found: string[] = [];
  opened.cluster.onStart = ({ id }) => void found.push(files.get(id) ?? 'sent');
  const recorded = (): string[] =>
    opened.cluster.stage.store
      .view((view) => serviceMountsRecords.all(view))
      .flatMap(({ value }) => value.changedFiles.map(({ nodeId }) => nodeId));
  return { ...opened, files, errors, found, recorded };
}

const STATE_FILE = 'rw,state:./db.json';
const ROUTED = { 'com.skein.route.0': 'shop.test', 'com.skein.update-defaults': 'routed' };

for (const [kind, options] of Object.entries({
  'file of a plain': {},
  'file of a routed': { labels: ROUTED },
  'state file of a plain': { file: STATE_FILE },
  'state file of a routed': { file: STATE_FILE, labels: ROUTED },
})) {
  test(`[BIND34] [BIND36] a drain copies the changed ${kind} service with its last writes, also back`, async () => {
    const { cluster, set, pass, where, running, findings, home, files, found, recorded } =
      await withCopiedFile(options);
    assert.equal(findings({ drain: { nodeId: home } }), '');
    running().engine.stopMs = 8000;
    await cluster.setNode(home, { availability: DRAIN });
    await pass(5);
    files.set(home, 'ana, bo');
    await pass(20);
    assert.deepEqual([found, recorded()], [['ana, bo'], where()]);
    files.set(running().engine.id, 'ana, bo, cy');
    await set(home, ACTIVE);
    for (const { id } of cluster.engines.filter(
      (each) => each.id !== home && each.id !== where()[0],
    ))
      await set(id, PAUSE);
    await set(running().engine.id, DRAIN);
    assert.deepEqual([found.at(-1), where(), recorded()], ['ana, bo, cy', [home], [home]]);
  });
}

test('[BIND34] with start-first, the file is copied while the old task runs', async () => {
  const options = { update: { order: UpdateConfigUpdateOrder.START_FIRST } };
  const { deploy, set, home, found } = await withCopiedFile(options);
  await deploy('db', { ...options, mounts: [], file: 'rw:./db.json', image: 'next' });
  await set(home, DRAIN);
  assert.deepEqual(found, ['ana', 'ana']);
});

test('[BIND34] the file follows a task that new constraints send away', async () => {
  const { deploy, where, other, found } = await withCopiedFile();
  await deploy('db', { mounts: [], file: 'rw:./db.json', constraints: [`node.id==${other}`] });
  assert.deepEqual([found, where()], [['ana'], [other]]);
});

test('[BIND34] a task waits while its file cannot be copied, also under a new leader', async () => {
  const { cluster, set, pass, home, errors, errorOf, found } = await withCopiedFile();
  errors.set(home, 'the node is not connected');
  await set(home, DRAIN);
  assert.deepEqual(found, []);
  assert.match(errorOf(), /^waiting for file \.\/db\.json, which is being copied from .*=unpinned/);
  cluster.stage.begin();
  await pass(10);
  errors.clear();
  await pass(20);
  assert.deepEqual(found, ['ana']);
});

test('[BIND30] [BIND37] [BIND39] the task of a changed file waits for a node that is down, also during the copy', async () => {
  const cases = [STATE_FILE, 'rw:./db.json'].flatMap((file) => [
    { file, isDraining: false },
    { file, isDraining: true },
  ]);
  for (const { file, isDraining } of cases) {
    const { cluster, running, pass, set, home, errors, found } = await withCopiedFile({ file });
    const { engine } = running();
    errors.set(home, 'the node is down');
    if (isDraining) await set(home, DRAIN);
    engine.isCutOff = true;
    await pass(120);
    await set(home, DRAIN);
    assert.deepEqual(found, []);
    assert.match(cluster.stage.store.view((view) => heldBy(view, home)).join(), /db\.json/);
    errors.clear();
    engine.isCutOff = false;
    await pass(60);
    assert.deepEqual(found, ['ana']);
  }
});

test('[BIND36] a state file follows its volume, but still prevents an automatic failover', async () => {
  const { cluster, crash, where, found, other } = await withCopiedFile({
    mounts: [DATA],
    file: STATE_FILE,
  });
  const whyTied = (isMove: boolean) =>
    cluster.stage.store.view((view) => whyTiedDown(view, volumeRecords.all(view), isMove));
  assert.equal(whyTied(true), undefined);
  assert.match(whyTied(false) ?? '', /changed file/);
  cluster.engines.find(({ id }) => id === other)?.volumes.set('data', 'moved');
  await cluster.write((tx) => {
    for (const { id, value } of volumeRecords.all(tx))
      volumeRecords.update(tx, id, {
        ...value,
        home: value.home && { ...value.home, nodeId: other, hostname: other },
      });
  });
  await crash();
  assert.deepEqual([found, where()], [['ana'], [other]]);
});

test('[BIND15] [BIND36] a state file that several tasks may use at once is not copied', async () => {
  const update = { order: UpdateConfigUpdateOrder.START_FIRST };
  for (const options of [{ replicas: 2 }, { update }, undefined]) {
    const { deploy, set, findings, home, files } = await withCopiedFile({
      file: STATE_FILE,
      ...options,
    });
    if (options === undefined) await deploy('reader', { mounts: [], file: 'ro,state:./db.json' });
    assert.match(findings({ drain: { nodeId: home } }), /^refusal: service db would stop/m);
    await set(home, DRAIN);
    assert.deepEqual([...files.keys()], [home]);
  }
});

test('[BIND40] [BIND46] a shared file that is first written as a drain stops its writer reaches all its tasks', async () => {
  const { cluster, deploy, pass, running, report, home, files, found } = await withCopiedFile(
    { file: STATE_FILE },
    false,
  );
  await deploy('reader', { mounts: [], file: 'ro,state:./db.json' });
  const { engine, container } = running();
  engine.stopMsOf = ({ id }) => (id === container.task.id ? 8000 : 0);
  await cluster.setNode(home, { availability: DRAIN });
  await pass(5);
  files.set(home, 'ana');
  await report({ changedFiles: [{ target: '/f', path: '/state/f' }] });
  await pass(20);
  assert.deepEqual(found, ['sent', 'ana', 'ana']);
});

test('[BIND47] the repeated report of an ended task does not lead back to its older copy', async () => {
  const { set, running, report, crash, where, home } = await withCopiedFile({
    file: STATE_FILE,
  });
  const taskId = running().container.task.id;
  await set(home, DRAIN);
  await set(home, ACTIVE);
  const moved = where();
  await report({ taskId, changedFiles: [{ target: '/f', path: '/state/f' }] }, home);
  await crash();
  assert.deepEqual(where(), moved);
});

test('[BIND47] a task stays with its copy when a returning node stops its predecessor, which then writes', async () => {
  const { cluster, running, report, crash, pass, where, home } = await withChangedFile(
    { mounts: [], file: STATE_FILE },
    false,
  );
  const changedFiles = [{ target: '/f', path: '/state/f' }];
  const { engine, container } = running();
  engine.isCutOff = true;
  await pass(120);
  const moved = where().filter((id) => id !== home);
  const taskId = cluster.wanted('db').find(({ nodeId }) => nodeId !== home)?.id ?? assert.fail();
  await report({ taskId, changedFiles }, moved[0]);
  engine.isCutOff = false;
  await pass(20);
  await report({ taskId: container.task.id, changedFiles }, home);
  await crash();
  assert.deepEqual(where(), moved);
});

test('[BIND35] replicas do not wait for a file whose node is down, and the file stays on record', async () => {
  const { cluster, running, pass, home, errors, recorded } = await withCopiedFile({ replicas: 2 });
  errors.set(home, 'the node is down');
  running().engine.isCutOff = true;
  await pass(120);
  const elsewhere = cluster.runsOn('db').filter(({ id }) => id !== home);
  assert.deepEqual([elsewhere.length, recorded()], [2, [home]]);
});

test('[BIND39] a changed file does not hold up a failover, and stays on record', async () => {
  const { cluster, running, pass, home, other, errors, found, recorded } = await withCopiedFile({
    mounts: [DATA],
  });
  errors.set(home, 'the node is down');
  running().engine.isCutOff = true;
  await pass(120);
  assert.equal(
    cluster.stage.store.view((view) => whyTiedDown(view, volumeRecords.all(view))),
    undefined,
  );
  cluster.engines.find(({ id }) => id === other)?.volumes.set('data', 'copied');
  await cluster.write((tx) => {
    for (const { id, value } of volumeRecords.all(tx))
      volumeRecords.update(tx, id, {
        ...value,
        home: value.home && { ...value.home, nodeId: other, hostname: other },
      });
  });
  await pass(30);
  assert.deepEqual([found, recorded()], [['sent'], [home]]);
});

test('[BIND34] a task that returns to an older copy of its file gets the newer one first', async () => {
  const options = { mounts: [], file: 'rw:./db.json' };
  const { deploy, running, report, pass, set, where, home, files, found } = await withCopiedFile({
    ...options,
    labels: { [BIND_LABEL]: 'unpinned' },
  });
  const { engine } = running();
  engine.isCutOff = true;
  await pass(120);
  engine.isCutOff = false;
  await pass(60);
  const [away = assert.fail()] = where();
  files.set(away, 'bo');
  await report({ changedFiles: [{ target: '/f', path: '/state/f' }] });
  await deploy('db', options);
  for (const id of ['n1', 'n2', 'n3']) if (id !== home && id !== away) await set(id, PAUSE);
  await set(away, DRAIN);
  assert.deepEqual([found, where()], [['sent', 'bo'], [home]]);
});

test('[BIND35] no task waits for a file that was deleted from its node', async () => {
  const { set, home, files, found, recorded } = await withCopiedFile();
  files.clear();
  await set(home, DRAIN);
  assert.deepEqual([found, recorded()], [['sent'], []]);
});

/** A service whose image declares a volume, on Skein's workers. */
async function withImageVolume(historyLimit?: number, options?: Options) {
  const opened = await withDb({ mounts: [], ...options }, historyLimit);
  const { cluster, report, running } = opened;
  await cluster.write((tx) => {
    const engine = { plugins: [{ type: FACTS.runtime, name: 'docker' }] };
    for (const node of tx.nodes.all()) {
      tx.nodes.update({
        ...node,
        description: NodeDescription.create({ hostname: node.id, engine }),
      });
    }
  });
  await report({ anonymousTargets: ['/data'] });
  /** By task ID: the task whose volumes it was told to take over, if its container still existed. */
  const sources = new Map<string, string | undefined>();
  cluster.onStart = (engine, { task }) => {
    const from = task.annotations.labels[VOLUMES_FROM_LABEL] ?? '';
    sources.set(task.id, engine.containers.get(from)?.isRemoved === false ? from : undefined);
  };
  const inherits = async (change: () => Promise<void>): Promise<boolean> => {
    const before = running().container.task.id;
    await change();
    const { id } = running().container.task;
    assert.notEqual(id, before);
    return sources.get(id) === before;
  };
  return { ...opened, inherits };
}

test('[ANON1] a restart takes over the anonymous volumes, and an update or an overlap does not', async () => {
  const { deploy, crash, inherits } = await withImageVolume();
  assert.equal(await inherits(crash), true);
  assert.equal(await inherits(() => deploy('db', { mounts: [], forceUpdate: 1 })), true);
  const update = { order: UpdateConfigUpdateOrder.START_FIRST, parallelism: 1 };
  assert.equal(await inherits(() => deploy('db', { mounts: [], forceUpdate: 2, update })), false);
  assert.equal(await inherits(crash), true);
  assert.equal(await inherits(() => deploy('db', { mounts: [], image: 'next' })), false);
});

test('[SVC70] the default order of a routed service does not cost a restart its anonymous volumes', async () => {
  const { deploy, inherits } = await withImageVolume();
  const labels = { 'com.skein.route.0': 'shop.test', 'com.skein.update-defaults': 'routed' };
  assert.equal(await inherits(() => deploy('db', { mounts: [], labels, forceUpdate: 1 })), true);
});

test('[ANON2] a restart prefers the node with the volumes, which outlive the history limit', async () => {
  const { cluster, pass, crash, crowd, inherits, set, where, home, running } =
    await withImageVolume(0);
  await crowd(home);
  for (let i = 0; i < 6; i++) assert.equal(await inherits(crash), true);
  const interrupted = async () => {
    for (const id of ['n1', 'n2', 'n3']) await cluster.setNode(id, { availability: PAUSE });
    await crash();
    // The replacement is replaced in turn before it gets a node.
    const id = cluster.wanted('db')[0]?.id ?? '';
    await cluster.write((tx) => tx.tasks.patch(id, { desiredState: TaskState.SHUTDOWN }));
    await pass(60);
    for (const each of [home, 'n1', 'n2', 'n3']) await set(each, ACTIVE);
  };
  assert.equal(await inherits(interrupted), true);
  const kept = [...running().engine.containers.values()].filter(
    ({ task, isRemoved }) => task.serviceAnnotations.name === 'db' && !isRemoved,
  );
  assert.equal(kept.length, 1);
  assert.equal(await inherits(() => set(home, DRAIN)), false);
  assert.notDeepEqual(where(), [home]);
});

const VOLUME = 'a'.repeat(64);
const COMPOSE = { mounts: [], labels: { 'com.skein.defaults': 'compose' } };

/** A service with Compose's defaults, whose node watches the volume of its image. */
async function withWatchedVolume(options: Options = COMPOSE) {
  const opened = await withImageVolume(undefined, options);
  const { cluster, report, running } = opened;
  await report({ anonymousTargets: ['/data'], isWatched: true });
  const write = ({ engine, container } = running(), volume = VOLUME) => {
    engine.volumes.set(volume, 'written');
    const tasks = [{ taskId: container.task.id, writtenVolumes: [{ target: '/data', volume }] }];
    return cluster.write((tx) =>
      believeMounts(tx, engine.id, ReportMountsRequest.create({ tasks }), {
        ...realEnv,
        nowMs: cluster.stage.nowMs,
      }),
    );
  };
  const mounted = () => mountsOf(running().container.task.spec).map(({ source }) => source);
  const left = () =>
    cluster.stage.store.view((view) =>
      anonymousRecords.all(view).filter(({ value }) => value.leftAt !== undefined),
    );
  return { ...opened, write, mounted, left };
}

test('[ANON20] [SVC70] a routed service with an anonymous volume stops first, also before it has written to it', async () => {
  const labels = {
    ...COMPOSE.labels,
    'com.skein.route.0': 'shop.test',
    'com.skein.update-defaults': 'routed',
  };
  for (const mounts of [[], [{ type: MountType.VOLUME, target: '/data' }]]) {
    const { cluster, deploy, write, mounted } = await withWatchedVolume({ mounts, labels });
    const overlaps: boolean[] = [];
    cluster.onStart = (engine, container) =>
      void overlaps.push(engine.running.some((each) => each !== container));
    await deploy('db', { mounts, labels, forceUpdate: 1 });
    await write();
    await deploy('db', { mounts, labels, image: 'second' });
    assert.deepEqual(overlaps, [false, false]);
    assert.deepEqual(mounted(), [VOLUME]);
  }
});

test('[SVC95] a drain stops a routed service with an anonymous volume first, whether or not that has data', async () => {
  const labels = {
    ...COMPOSE.labels,
    'com.skein.route.0': 'shop.test',
    'com.skein.update-defaults': 'routed',
  };
  for (const hasData of [false, true]) {
    const { cluster, write, where, pass, home } = await withWatchedVolume({ mounts: [], labels });
    if (hasData) await write();
    await cluster.setNode(home, { availability: DRAIN });
    const counts = new Set<number>();
    for (let i = 0; i < 60; i++) {
      await pass(0.5);
      counts.add(where().length);
    }
    assert.ok(!counts.has(2));
    if (!hasData) assert.deepEqual([where().length, where().includes(home)], [1, false]);
  }
});

test('[ANON8] a write that is reported with the end of a task keeps the next one from starting elsewhere', async () => {
  const { cluster, running, pass, write, where, set, home, mounted } = await withWatchedVolume();
  const old = running();
  await cluster.setNode(home, { availability: DRAIN });
  for (let i = 0; i < 200 && where().includes(home); i++) await pass(0.1);
  await pass(0.3);
  await write(old);
  await pass(5);
  assert.deepEqual(
    where().filter((id) => id !== home),
    [],
  );
  await set(home, ACTIVE);
  assert.deepEqual([where(), mounted()], [[home], [VOLUME]]);
});

test('[ANON10] data that is reported too late is left behind, until a user adopts it', async () => {
  const { cluster, running, pass, write, where, set, home, mounted, left } =
    await withWatchedVolume();
  const old = running();
  await set(home, DRAIN);
  await set(home, ACTIVE);
  await write(old);
  await pass(20);
  assert.deepEqual([left().length, mounted()], [1, []]);
  await cluster.write((tx) =>
    adoptVolume(tx, cluster.records(VOLUME)[0]?.id ?? '', home, EPOCH_MS),
  );
  await pass(20);
  assert.deepEqual([left(), where(), mounted()], [[], [home], [VOLUME]]);
});

test('[ANON10] what the interim task writes as an adoption stops it is kept, and is no problem', async () => {
  const { cluster, running, pass, write, set, home, mounted, left } = await withWatchedVolume();
  const old = running();
  await set(home, DRAIN);
  await set(home, ACTIVE);
  await write(old);
  const [interim, volume] = [running(), 'b'.repeat(64)];
  await cluster.write((tx) =>
    adoptVolume(tx, cluster.records(VOLUME)[0]?.id ?? '', home, EPOCH_MS),
  );
  await write(interim, volume);
  await pass(20);
  assert.deepEqual([left(), mounted(), cluster.records(volume).length], [[], [VOLUME], 1]);
});

test('[ANON11] a service that is created again gets its volume back, and one of another name does not', async () => {
  const { cluster, deploy, crowd, write, where, running, home, mounted } =
    await withWatchedVolume();
  await write();
  await cluster.remove('db');
  await deploy('renamed', COMPOSE);
  assert.deepEqual(mountsOf(running('renamed').container.task.spec), []);
  await crowd(home);
  await deploy('db', COMPOSE);
  assert.deepEqual([where(), mounted()], [[home], [VOLUME]]);
});

test('[ANON12] a renamed service can mount the volume by name, and the old service still gets it back', async () => {
  const { cluster, deploy, crowd, write, where, home, mounted } = await withWatchedVolume();
  await write();
  await cluster.remove('db');
  await crowd(home);
  await deploy('renamed', {
    ...COMPOSE,
    mounts: [{ type: MountType.VOLUME, source: VOLUME, target: '/data' }],
  });
  assert.deepEqual(where('renamed'), [home]);
  await cluster.remove('renamed');
  await deploy('db', COMPOSE);
  assert.deepEqual([where(), mounted()], [[home], [VOLUME]]);
});

test('[ANON23] an anonymous volume moves with a named one, but does not prevent its failover', async () => {
  const { cluster, write } = await withWatchedVolume({
    ...COMPOSE,
    mounts: [{ type: MountType.VOLUME, source: 'data', target: '/named' }],
  });
  await write();
  cluster.stage.store.view((view) => {
    const named = volumeRecords.find(view, 'data')[0] ?? assert.fail('no record');
    assert.equal(groupOf(view, named).length, 2);
    assert.deepEqual(failoverGroupOf(view, named), [named]);
  });
});

test("[ANON6] a service with Swarm's defaults keeps no anonymous volume", async () => {
  const { cluster, write } = await withWatchedVolume({ mounts: [] });
  await write();
  assert.deepEqual(cluster.records(VOLUME), []);
});

test('[BIND2] a task stays with a volume that binds a directory, but not with an NFS share', async () => {
  for (const [o, stays] of [
    ['rw,bind', true],
    ['addr=bind', false],
  ] as const) {
    const { deploy, where, set } = await open();
    const volumeOptions = { driverConfig: { options: { o, device: '/srv/db' } } };
    await deploy('db', {
      mounts: [{ type: MountType.VOLUME, source: 'd', target: '/d', volumeOptions }],
    });
    const [home = ''] = where();
    await set(home, DRAIN);
    assert.equal(where().length, stays ? 0 : 1);
    await set(home, ACTIVE);
    assert.equal(where().includes(home), stays);
  }
});

test('[VAPI7] a changed state file keeps its node from being removed, unless the service is unpinned', async () => {
  const options = { mounts: [], file: 'rw,state:./acme.json' };
  const { cluster, deploy, home, other } = await withChangedFile(options);
  const held = (nodeId: string) => cluster.stage.store.view((view) => heldBy(view, nodeId));
  assert.match(
    heldText(held(home)),
    /^it has the only copy of what .* \.\/acme\.json \(at \/state\/f\)/,
  );
  assert.deepEqual(held(other), []);
  await deploy('db', { ...options, labels: { [BIND_LABEL]: 'unpinned' } });
  assert.deepEqual(held(home), []);
});

test('[ANON9] a slot waits for the node of its volume, even if that is drained, until the volume is reset', async () => {
  const { cluster, running, write, pass, where, left, errorOf, home, set } =
    await withWatchedVolume();
  await write();
  running().engine.isCutOff = true;
  await pass(900);
  assert.match(errorOf(), new RegExp(`only a cache, mount a tmpfs.*skein volume reset ${VOLUME}`));
  await set(home, DRAIN);
  await pass(600);
  assert.deepEqual([left(), where()], [[], [home]]);
  await cluster.write((tx) =>
    reset(tx, cluster.records(VOLUME)[0]?.id ?? '', cluster.stage.nowMs()),
  );
  await pass(30);
  assert.equal(where().filter((id) => id !== home).length, 1);
});

test('[ANON9] a waiting slot starts on another node once its spec mounts a tmpfs at that path', async () => {
  const { running, write, pass, deploy, where, home } = await withWatchedVolume();
  await write();
  running().engine.isCutOff = true;
  await pass(300);
  await deploy('db', { ...COMPOSE, mounts: [{ type: MountType.TMPFS, target: '/data' }] });
  assert.equal(where().filter((id) => id !== home).length, 1);
});

test('[VOL2] a service does not start empty after its anonymous volume was pruned', async () => {
  const { cluster, running, write, deploy, where } = await withWatchedVolume();
  const { engine } = running();
  await write();
  await deploy('db', { ...COMPOSE, replicas: 0 });
  assert.ok(engine.prune(VOLUME));
  await deploy('db', COMPOSE);
  assert.deepEqual([where(), cluster.records(VOLUME)[0]?.state], [[], VolumeRecordState.MISSING]);
});

test('[HIST3] a stopped service with a volume keeps its last container until it is started or removed', async () => {
  for (const [options, count] of [
    [{ mounts: [DATA] }, 1],
    [COMPOSE, 1],
    [{ mounts: [] }, 0],
  ] as const) {
    const { cluster, crash, pass } = await withWatchedVolume(options);
    const change = async (edit: (spec: ServiceSpec) => ServiceSpec) => {
      const { id: serviceId, meta, spec } = cluster.service('db') ?? assert.fail();
      const request = { serviceId, serviceVersion: meta.version, spec: edit(spec) };
      await cluster.during(
        cluster.stage.leader().control.ask('operator', 'UpdateService', request),
      );
      await pass(20);
    };
    const containers = () =>
      cluster.engines
        .flatMap((engine) => [...engine.containers.values()])
        .filter(({ isRemoved }) => !isRemoved)
        .map(({ isRunning }) => isRunning);
    await crash();
    await change(stoppedSpec);
    cluster.stage.begin();
    await pass(60);
    assert.deepEqual(containers(), Array(count).fill(false));
    await change(startedSpec);
    assert.deepEqual(containers(), [true]);
    await change(stoppedSpec);
    await cluster.remove('db');
    await pass(20);
    assert.deepEqual(containers(), []);
  }
});
