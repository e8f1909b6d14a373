/** Files that are mounted by themselves, from checkouts on disk to the control service over a store in memory. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { strandedData } from '../src/main/cli/hosts/retire-plan.ts';
import { writesOnlySharedFiles } from '../src/main/orchestration/leader/runs/data.ts';
import { withCluster } from '../src/main/cli/connection.ts';
import { planOf } from '../src/main/cli/present/plan.ts';
import { reportDangers } from '../src/main/cli/confirm.ts';
import { desiredStack } from '../src/main/cli/stack-files.ts';
import { planStack } from '../src/main/cli/deploy/stack-plan.ts';
import { FakeTerminal, openControlSocket } from '../src/main/cli/testing/control-socket.ts';
import { stackNotes } from '../src/main/cli/backup/whole-stack.ts';
import { NamedVolume } from '../src/shared/wire/gen/volumes.ts';
import { VolumeBackup } from '../src/shared/wire/gen/backups.ts';
import { realEnv } from '../src/main/env.ts';
import { knownDataUses, locatorOf } from '../src/main/workloads/volumes/locate.ts';
import { updateMountsRecord } from '../src/main/workloads/volumes/node-data/stored.ts';
import { apply } from '../src/shared/client/deploy/apply/apply.ts';
import { withProductionFiles } from '../src/shared/client/deploy/rollback/production-files.ts';
import { claimantOfSlot, type DataKind, possibleDataUses } from '../src/shared/model/data/data.ts';
import { FILES_LABEL } from '../src/shared/model/data/data-sharing.ts';
import { FEATURE_NAMES } from '../src/shared/model/features.ts';
import { withServiceLabel } from '../src/shared/model/services/job-runs.ts';
import { GROUP_CONSTRAINTS_LABEL } from '../src/shared/model/data/data-groups.ts';
import { keptVersionsOf, OWNER_LABEL } from '../src/shared/model/data/mount-labels.ts';
import { containerOf, withTask } from '../src/shared/spec/edit.ts';
import { TaskState } from '../src/shared/wire/gen/types.ts';
import { FileCopy } from '../src/shared/wire/gen/mounts.ts';
import { Network, Node, Task } from '../src/shared/wire/gen/objects.ts';
import { ManagerFeatures } from '../src/shared/wire/gen/operations.ts';
import { writeFileMounts } from '../src/workers/tasks/executors/docker/file-mounts.ts';
import { KeptFiles } from '../src/workers/tasks/executors/docker/kept-files.ts';
import { containerSettings } from '../src/workers/tasks/executors/docker/settings.ts';
import { TaskFiles } from '../src/workers/tasks/executors/task-files.ts';

const SQLITE = 'SQLite format 3\0';
const MOUNT = { volumes: ['./f:/f'] };

async function open(t: TestContext, features = FEATURE_NAMES) {
  const root = fs.mkdtempSync(join(tmpdir(), 'skein-files-'));
  const managers = [ManagerFeatures.create({ leader: true, features })];
  const socket = await openControlSocket({
    nodes: [Node.create({ id: 'a' })],
    operations: { ListFeatures: () => ({ managers }) },
  });
  t.after(async () => {
    await socket[Symbol.asyncDispose]();
    fs.rmSync(root, { recursive: true });
  });
  const { store } = socket;
  const service = () => store.view((view) => view.services.byName('shop_web')) ?? assert.fail();
  const secret = () =>
    store.view((view) =>
      view.secrets.get(containerOf(service().spec).secrets[0]?.secretId ?? ''),
    ) ?? assert.fail();

  /** A new directory with these files. It is a repository if `.gitignore` is among them. */
  function checkout(files: Readonly<Record<string, string | Buffer>>, mode = 0o644) {
    const directory = fs.mkdtempSync(join(root, 'checkout-'));
    if ('.gitignore' in files) execFileSync('git', ['init', '-q', directory]);
    for (const [name, data] of Object.entries(files)) {
      fs.mkdirSync(dirname(join(directory, name)), { recursive: true });
      fs.writeFileSync(join(directory, name), data, { mode });
    }
    /** Resolves with the warnings and the plan. By default, rejects if the change is dangerous. */
    async function deploy(
      web: object = MOUNT,
      volumes = {},
      others = {},
      top = {},
    ): Promise<string> {
      const path = join(directory, 'compose.yaml');
      fs.writeFileSync(
        path,
        JSON.stringify({ services: { web: { image: 'a', ...web }, ...others }, volumes, ...top }),
      );
      const terminal = new FakeTerminal();
      const written = await desiredStack(
        'shop',
        { 'compose-file': [path], profile: [], strict: false },
        terminal,
        { cluster: () => assert.fail(), fetch: 'always' },
      );
      const flags = {
        prune: false,
        'resolve-image': 'never',
        'dry-run': false,
        isRemote: true,
      } as const;
      return withCluster(socket.path, async (cluster) => {
        const { plan } = await planStack(cluster, written, flags, terminal);
        reportDangers(plan, { 'refuse-dangerous': true }, terminal);
        await apply(cluster, plan);
        return terminal.stderr + planOf(plan.changes);
      });
    }
    return { path: join(directory, 'f'), deploy };
  }

  function reportWrite(): Promise<void> {
    const { id, spec } = service();
    const changedFiles = keptVersionsOf(spec.task).map(({ secretId }) =>
      FileCopy.create({ secretId, nodeId: 'a', path: '/kept' }),
    );
    return store.update((tx) => updateMountsRecord(tx, id, { changedFiles }, realEnv.newId));
  }
  const homes = () =>
    store.view((view) => {
      const task = claimantOfSlot(service(), 1);
      return knownDataUses(view, task)
        .map((use) => locatorOf(view, task)(use))
        .map(({ home, stays }) => [home?.nodeId, stays]);
    });
  return { root, store, service, secret, checkout, reportWrite, homes, socketPath: socket.path };
}

test('[REM30] [BIND31] an ignored file follows the project until a container has written to it', async (t) => {
  const { checkout, service, secret, reportWrite, homes } = await open(t);
  await checkout({ '.gitignore': 'f', f: 'one' }).deploy();
  assert.match(await checkout({ '.gitignore': 'f', f: 'two' }).deploy(), /sent only until/);
  assert.equal(Buffer.from(secret().spec.data).toString(), 'two');
  assert.deepEqual(homes(), []);
  await reportWrite();
  assert.deepEqual(homes(), [['a', true]]);
  const before = service();
  for (const files of [{ '.gitignore': 'f', f: 'two' }, { '.gitignore': 'f' }, { f: 'two' }]) {
    assert.match(await checkout(files).deploy(), /held back/);
    assert.deepEqual(service(), before);
  }
  for (const files of [
    { '.gitignore': 'f', f: 'edited' },
    { '.gitignore': 'f', f: '' },
    { '.gitignore': 'f', f: 'large'.padEnd(600_000) },
    { f: 'without Git' },
  ])
    await assert.rejects(checkout(files).deploy(), /has a dangerous change/);
});

test('[REM30] what a local run has written to an ignored state file is no change to deploy', async (t) => {
  const { checkout, service, reportWrite } = await open(t);
  await checkout({ '.gitignore': 'f', f: '' }).deploy();
  await reportWrite();
  const before = service();
  for (const f of ['{}', '{"test":1}', SQLITE.padEnd(600_000)]) {
    assert.match(await checkout({ '.gitignore': 'f', f }).deploy(), /held back/);
    assert.deepEqual(service(), before);
  }
});

for (const [what, f, mount, isGroup] of [
  ['a database', SQLITE, './f:/f', true],
  ['an empty file', '', './f:/f', true],
  ['a read-only database', SQLITE, './f:/f:ro', false],
  ['a configuration file', 'a = 1', './f:/f', true],
] as const) {
  test(`[DATA9] ${what} ${isGroup ? 'connects' : 'does not connect'} the services that mount it`, async (t) => {
    const { checkout, store } = await open(t);
    const { deploy } = checkout({ f });
    const web = { volumes: [mount], deploy: { placement: { constraints: ['node.id==a'] } } };
    const others = { worker: { image: 'a', volumes: [mount] } };
    assert.equal((await deploy(web, {}, others)).includes('connected by their data'), isGroup);
    const { spec } = store.view((view) => view.services.byName('shop_worker')) ?? assert.fail();
    assert.equal(
      spec.annotations.labels[GROUP_CONSTRAINTS_LABEL],
      isGroup ? 'node.id==a' : undefined,
    );
    assert.match(await deploy(web, {}, others), /nothing to change/);
  });
}

test('[REM30] [REM31] a file that an older version has sent is protected, and nothing restarts', async (t) => {
  const { checkout, store, service, secret, reportWrite, homes } = await open(t);
  await checkout({ f: 'one' }).deploy();
  const old = secret();
  const { [OWNER_LABEL]: _, ...labels } = old.spec.annotations.labels;
  const annotations = { ...old.spec.annotations, labels };
  await store.update((tx) => tx.secrets.update({ ...old, spec: { ...old.spec, annotations } }));
  const before = service();
  assert.match(await checkout({ f: 'one' }).deploy(), /^nothing to change/);
  await reportWrite();
  assert.match(await checkout({ '.gitignore': 'f', f: 'one' }).deploy(), /held back/);
  assert.deepEqual([service(), homes()], [before, [['a', true]]]);
});

for (const [kind, f] of Object.entries({ empty: '', small: 'key', large: randomBytes(600_000) })) {
  test(`[REM30] a checkout keeps the ${kind} file that it lacks, if Git ignores it`, async (t) => {
    const { checkout, service } = await open(t);
    const web = { volumes: ['./f:/f:ro'], user: '7' };
    await checkout({ '.gitignore': 'f', f }, 0o600).deploy(web);
    const before = service();
    assert.match(await checkout({ '.gitignore': 'f' }).deploy(web), /this machine lacks it/);
    assert.deepEqual(service(), before);
    await assert.rejects(checkout({ '.gitignore': '' }).deploy(web), /does not exist/);
  });
}

test('[REM30] a rollback keeps an ignored file once a container has written to it', async (t) => {
  const { checkout, service, reportWrite, socketPath } = await open(t);
  for (const f of ['one', 'two']) await checkout({ '.gitignore': 'f', f }).deploy();
  const { spec, previousSpec = assert.fail() } = service();
  const restored = () =>
    withCluster(socketPath, (cluster) => withProductionFiles(cluster, [previousSpec], [spec]));
  assert.deepEqual(await restored(), [previousSpec]);
  await reportWrite();
  assert.deepEqual(await restored(), [spec]);
});

test('[CHG16] a read-only directory follows a new build, but a missing build is dangerous', async (t) => {
  const { checkout } = await open(t);
  const deploy = (files: object) =>
    checkout({ '.gitignore': 'dist\n.env', 'site/.env': '1', ...files }).deploy({
      volumes: ['./site:/s:ro'],
    });
  await deploy({ 'site/dist/1/a.js': '1', 'site/dist/1.js': '1', 'site/page': '1' });
  assert.match(await deploy({ 'site/dist/2.js': '1' }), /delete dist/);
  await assert.rejects(deploy({}), /dangerous/);
});

test('[REM14] the first mount of a directory inside an earlier volume is dangerous, unlike that of a file', async (t) => {
  const { deploy } = (await open(t)).checkout({ 'd/up/a': '1', 'd/conf': '1' });
  const web = { volumes: ['./d:/d'] };
  const beside = (mount: string) => deploy(web, {}, { proxy: { image: 'b', volumes: [mount] } });
  await deploy(web);
  for (const mount of ['./d/up:/up', './d/up:/up:ro'])
    await assert.rejects(beside(mount), /dangerous/);
  await beside('./d/conf:/conf:ro');
});

test('[CHG32] a stack that is deployed again names the file that it had written', async (t) => {
  const { checkout, store } = await open(t);
  const changedFiles = [
    FileCopy.create({ secretId: 'gone', nodeId: 'a', path: '/kept', key: 'shop:./f' }),
  ];
  await store.update((tx) => updateMountsRecord(tx, 'removed', { changedFiles }, realEnv.newId));
  await assert.rejects(checkout({ '.gitignore': 'f', f: 'test' }).deploy(), /dangerous/);
});

test('[REM30] an ignored database in WAL mode is held back without a report', async (t) => {
  const { checkout } = await open(t);
  const f = `${SQLITE}\0\0\u0002`;
  await checkout({ '.gitignore': 'f', f }).deploy();
  assert.match(await checkout({ '.gitignore': 'f', f: `${f}row` }).deploy(), /held back/);
});

test('[BIND13] replacing a written file that Git does not ignore is dangerous', async (t) => {
  const { checkout, reportWrite, homes } = await open(t);
  await checkout({ '.gitignore': '', f: '{}' }).deploy();
  await checkout({ '.gitignore': '', f: 'unwritten' }).deploy();
  await reportWrite();
  assert.deepEqual(homes(), [['a', true]]);
  await assert.rejects(checkout({ '.gitignore': '', f: 'next' }).deploy(), /dangerous/);
});

test('[REM31] another umask or owner changes nothing, and a chmod does', async (t) => {
  const { checkout, service, secret } = await open(t);
  const { platform } = process;
  Object.defineProperty(process, 'platform', { value: 'darwin' });
  await checkout({ f: 'one' })
    .deploy()
    .finally(() => Object.defineProperty(process, 'platform', { value: platform }));
  const other = checkout({ f: 'one' }, 0o600);
  assert.match(await other.deploy(), /^nothing to change/);
  fs.chmodSync(other.path, 0o400);
  await other.deploy();
  assert.equal(containerOf(service().spec).secrets[0]?.target?.value.mode, 0o400);
  await checkout({ f: 'two' }).deploy();
  assert.equal(secret().spec.annotations.labels[OWNER_LABEL], 'any');
});

test('[DATA3] the plan says that replicas share a file', async (t) => {
  const { deploy } = (await open(t)).checkout({ f: SQLITE });
  assert.match(
    await deploy({ ...MOUNT, scale: 2 }),
    /its replicas share file \.\/f, so they run on one node/,
  );
});

/** What a Compose file can mount, by what the model must make of it. */
const SOURCES: Readonly<Record<DataKind, readonly string[]>> = {
  volume: ['named:', './directory:', './missing:'],
  directory: ['/srv/data:', 'bound:'],
  anonymous: [''],
  file: ['./app.db:', './settings:'],
  remote: ['nfs:'],
};
const VOLUMES = {
  named: {},
  bound: { driver_opts: { type: 'none', o: 'bind', device: '/srv/bound' } },
  nfs: { driver_opts: { type: 'nfs', o: 'addr=192.0.2.9', device: ':/nfs' } },
};
const FILES = { 'app.db': SQLITE, settings: 'a', 'directory/a': 'a', 'site/a': 'a', key: 'a' };

// A database file never gets a second writer, because its old task stops first (BIND19).
for (const source of Object.values(SOURCES)
  .flat()
  .filter((each) => each !== '' && each !== './app.db:')) {
  test(`[CHG23] a second writer on ${source}/data is a dangerous change`, async (t) => {
    const { checkout, reportWrite } = await open(t);
    const { deploy } = checkout(FILES);
    const volumes = [`${source}/data`];
    await deploy({ volumes }, VOLUMES);
    await reportWrite();
    await deploy({ volumes, image: 'b' }, VOLUMES);
    await assert.rejects(
      deploy({ volumes, deploy: { update_config: { order: 'start-first' } } }, VOLUMES),
      /dangerous/,
    );
  });
}

test('[BIND19] the plan says that a database ignores start-first, and so do one-off commands', async (t) => {
  const { checkout, service, store } = await open(t);
  const deploy = { update_config: { order: 'start-first' } };
  const plan = await checkout(FILES).deploy({ volumes: ['./app.db:/data'], deploy });
  assert.match(plan, /its old task will stop first/);
  assert.equal(
    store.view((view) => writesOnlySharedFiles(view, service())),
    false,
  );
});

test('[RET1] the refusal for a written file names its service, and the steps to a volume', async (t) => {
  const { checkout, reportWrite, socketPath } = await open(t);
  await checkout({ f: SQLITE }).deploy();
  await reportWrite();
  const node = Node.create({ id: 'a' });
  const causes = await withCluster(socketPath, (cluster) => strandedData(cluster, node, false));
  assert.match(causes.join(), /file \.\/f of service shop_web .*"skein service stop shop_web"/);
});

test('every writable mount that the executor gives Docker is known to the data model', async (t) => {
  const { root, checkout, service } = await open(t);
  const mounts = Object.entries(SOURCES).flatMap(([kind, sources]) =>
    sources.map((source, index) => ({ kind, source, target: `/${kind}${index}` })),
  );
  const others = ['./site:/site:ro', './key:/key:ro', '/run/a.sock:/socket', '/dev/null:/device'];
  const volumes = [...mounts.map(({ source, target }) => source + target), ...others];
  await checkout(FILES).deploy({ volumes, tmpfs: ['/tmpfs', '/options:exec'] }, VOLUMES);
  const task = Task.create({ ...claimantOfSlot(service(), 1), id: 'task' });
  const spec = containerOf(service().spec);
  const files = spec.secrets.map(({ target }) => ({
    kind: 'secret' as const,
    target: target?.value.name ?? '',
    uid: 0,
    gid: 0,
    mode: 0o644,
    data: Buffer.from('a'),
  }));
  const parts = { files: new TaskFiles('a', root), keptFiles: new KeptFiles(join(root, 'kept')) };
  const { HostConfig, Volumes } = containerSettings(
    task,
    spec,
    writeFileMounts(parts, task, spec, files),
    48,
  );
  const { Mounts = [], Binds = [], Tmpfs } = HostConfig ?? assert.fail();
  const writable = [
    ...Mounts.flatMap(({ Target, ReadOnly }) => (ReadOnly === true ? [] : Target)),
    ...Binds.filter((text) => !/:ro\b/.test(text)).map((text) => text.split(':')[1]),
    ...Object.keys({ ...Tmpfs, ...Volumes }),
  ];
  const known = possibleDataUses(task).filter(({ writes }) => writes);
  assert.deepEqual(
    Object.fromEntries(
      writable.map((target) => [target, known.find((use) => use.target === target)?.kind]),
    ),
    {
      ...Object.fromEntries(mounts.map(({ target, kind }) => [target, kind])),
      // The exceptions: nothing that is written there outlasts the container.
      '/socket': undefined,
      '/device': undefined,
      '/tmpfs': undefined,
      '/options': undefined,
    },
  );
});

test('[BIND32] the plan names a state file beside a volume with its own backups', async (t) => {
  const { deploy } = (await open(t)).checkout({ f: '{}', conf: 'a' });
  const web = { volumes: ['./f:/f', './conf:/conf', 'data:/data'] };
  assert.doesNotMatch(await deploy(web, { data: {} }), /do not include/);
  const output = await deploy(web, {
    data: { 'x-skein': { backup: { to: 'vault', schedule: '@daily' } } },
  });
  assert.deepEqual(output.match(/(?<=do not include )[^:]+/g), ['file ./f']);
});

test("[VAPI85] only a state file that each node has is refused beside the stack's backups, unless it is skipped", async (t) => {
  const { deploy } = (await open(t)).checkout({ f: `${SQLITE}rows`, conf: 'a' });
  const shared = { volumes: ['./f:/f', './conf:/conf'] };
  const withBackup = (skip: string[]) =>
    deploy(
      { ...shared, deploy: { mode: 'global' } },
      {},
      {},
      { 'x-skein': { backup: { to: 'vault', schedule: '@daily', skip } } },
    );
  await assert.rejects(withBackup([]), /shop_web can write to \.\/f .*\{ skip: \[\.\/f\] \}/);
  assert.doesNotMatch(await withBackup(['./f']), /do not include/);
  await assert.rejects(withBackup([]), /can write to \.\/f/);
  const other = (await open(t)).checkout({ f: `${SQLITE}rows`, conf: 'a' });
  const top = { 'x-skein': { backup: { to: 'vault', schedule: '@daily' } } };
  assert.doesNotMatch(await other.deploy(shared, {}, {}, top), /do not include/);
  const withCopies = { 'x-skein': { ...top['x-skein'], copies: 1 } };
  assert.match(
    await other.deploy(shared, {}, {}, withCopies),
    /stack's copies do not include file \.\/f/,
  );
});

test('[VAPI85] [BIND45] under a manager of version 0.8, a state file gets no backups, and no other file is shared', async (t) => {
  const { checkout, service } = await open(
    t,
    FEATURE_NAMES.filter((name) => name !== 'shared-files'),
  );
  const top = { 'x-skein': { backup: { to: 'vault', schedule: '@daily' } } };
  await assert.rejects(checkout({ f: '{}' }).deploy(MOUNT, {}, {}, top), /can write to \.\/f/);
  await checkout({ f: 'a = 1' }).deploy();
  assert.equal(service().spec.annotations.labels[FILES_LABEL], undefined);
});

test('[MNG53] a plan says that replicas share any writable file, and asks before it separates them', async (t) => {
  const { deploy } = (await open(t)).checkout({ f: '{"users": []}' });
  const apart = { replicas: 2, placement: { max_replicas_per_node: 1 } };
  assert.match(
    await deploy({ ...MOUNT, deploy: { replicas: 2 } }),
    /its replicas share file \.\/f, so they run on one node; .*":ro" lets them spread/,
  );
  await assert.rejects(deploy({ ...MOUNT, deploy: apart }), /dangerous/);
  assert.match(
    await deploy({ ...MOUNT, deploy: apart, 'x-skein': { bind_mounts: 'unpinned' } }),
    /its tasks do not share file \.\/f across nodes/,
  );
  assert.doesNotMatch(await deploy({ volumes: ['./f:/f:ro'], deploy: apart }), /share file/);
  const global = (await open(t)).checkout({ f: 'a = 1' });
  assert.match(
    await global.deploy({ ...MOUNT, deploy: { mode: 'global' } }),
    /each node has its own/,
  );
});

test('[MNG53] only a change that newly puts the writers of a file on several nodes asks', async (t) => {
  const { checkout, store, service } = await open(t);
  const { deploy } = checkout({ f: 'a = 1' });
  const scale = (replicas: number, constraints: string[] = []) =>
    deploy({
      ...MOUNT,
      deploy: { replicas, placement: { max_replicas_per_node: 1, constraints } },
    });
  await scale(1);
  await scale(2, ['node.id == a']);
  await assert.rejects(scale(2), /dangerous/);
  const { spec, ...rest } = service();
  const placement = { ...(spec.task.placement ?? assert.fail()), constraints: [] };
  await store.update((tx) => tx.services.update({ ...rest, spec: withTask(spec, { placement }) }));
  await scale(3);
  const other = (await open(t)).checkout({ f: 'a = 1' });
  const labels = { 'com.skein.data': 'separate' };
  assert.match(
    await other.deploy({ ...MOUNT, deploy: { replicas: 2, labels } }),
    /do not share file/,
  );
});

test("[MNG53] replicas on the host's network get separate copies of a file only with consent", async (t) => {
  const { checkout, store } = await open(t);
  const annotations = { name: 'host', labels: { 'com.docker.swarm.predefined': 'true' } };
  const spec = { annotations, driverConfig: { name: 'host' } };
  await store.update((tx) => tx.networks.create(Network.create({ id: realEnv.newId(), spec })));
  const { deploy } = checkout({ f: 'a = 1' });
  const scale = (replicas: number, more = {}) =>
    deploy({ ...MOUNT, network_mode: 'host', deploy: { replicas }, ...more });
  await scale(1);
  await assert.rejects(scale(2), /dangerous/);
  await scale(2, { volumes: ['./f:/f:ro'] });
  await scale(2, { 'x-skein': { bind_mounts: 'unpinned' } });
});

test('[BIND45] the file of a service from version 0.8 becomes data only with its next change', async (t) => {
  const { checkout, store, service, reportWrite, homes } = await open(t);
  const { deploy } = checkout({ f: 'a = 1' });
  await deploy();
  const { spec, ...rest } = service();
  const older = withServiceLabel(spec, FILES_LABEL, undefined);
  await store.update((tx) => tx.services.update({ ...rest, spec: older }));
  await reportWrite();
  assert.match(await deploy(), /^nothing to change/);
  assert.deepEqual(homes(), [['a', false]]);
  assert.match(await deploy({ ...MOUNT, image: 'b' }), /file \.\/f now counts as data/);
  assert.deepEqual(homes(), [['a', true]]);
  assert.doesNotMatch(await deploy({ ...MOUNT, image: 'c' }), /counts as data/);
});

test('[BIND48] the next change of a service from version 0.8 asks which copy of its file is right if replicas have written several', async (t) => {
  const { checkout, store, service } = await open(t);
  const { deploy } = checkout({ f: 'a = 1', 'acme.json': '' });
  const web = { volumes: ['./acme.json:/a', './f:/f'], deploy: { replicas: 2 } };
  await deploy(web);
  const { spec, ...rest } = service();
  const { secretId } =
    keptVersionsOf(spec.task).find(({ target }) => target === '/f') ?? assert.fail();
  const asVersion08 = (writtenOn: readonly string[]) =>
    store.update((tx) => {
      tx.services.update({ ...service(), spec: withServiceLabel(spec, FILES_LABEL, undefined) });
      const changedFiles = writtenOn.map((nodeId) =>
        FileCopy.create({ secretId, nodeId, path: '/kept' }),
      );
      updateMountsRecord(tx, rest.id, { changedFiles }, realEnv.newId);
    });
  await store.update((tx) => {
    for (const [at, id] of ['x', 'y'].entries()) {
      tx.nodes.create(Node.create({ id, description: { hostname: id } }));
      const state = { status: { state: TaskState.RUNNING }, desiredState: TaskState.RUNNING };
      tx.tasks.create(Task.create({ id, serviceId: rest.id, slot: at + 1, nodeId: id, ...state }));
    }
  });
  await asVersion08(['x', 'y']);
  await assert.rejects(deploy({ ...web, image: 'b' }), /dangerous/);
  const placement = { constraints: ['node.hostname == x'] };
  await deploy({ ...web, deploy: { replicas: 2, placement } });
  // No task uses the copy on a.
  await asVersion08(['x', 'a']);
  await deploy({ ...web, image: 'b' });
  // A file that is already shared.
  await asVersion08(['x', 'y']);
  await store.update((tx) => tx.services.update({ ...service(), spec }));
  await deploy({ ...web, image: 'b' });
  await asVersion08(['x', 'y']);
  assert.match(await deploy({ ...web, deploy: { replicas: 1, placement } }), /is not merged/);
});

test('[BIND32] a restore names a written file, and the first step of its advice keeps the file', async (t) => {
  const { checkout, reportWrite, homes, socketPath } = await open(t);
  const { deploy } = checkout({ '.gitignore': 'f', f: 'one' });
  const volume = NamedVolume.create({ usedBy: ['shop_web'] });
  const planned = [{ name: 'data', volume, backup: VolumeBackup.create() }];
  const notes = () =>
    withCluster(socketPath, (cluster) =>
      Array.fromAsync(
        stackNotes(cluster, planned, { id: undefined, target: '', separately: false }),
      ),
    );
  await deploy();
  assert.deepEqual(await notes(), []);
  await reportWrite();
  assert.match(
    (await notes()).join(),
    /^Warning: backups do not include file \.\/f of service shop_web.*"\.\/shop_web-state:\/state"/,
  );
  await assert.rejects(deploy({ volumes: ['./state:/state'] }), /dangerous/);
  await deploy({ volumes: ['./f:/f', './state:/state'] });
  assert.deepEqual(homes().at(-1), ['a', true]);
});

test('[BIND33] a deploy warns that a write-ahead log is not shared', async (t) => {
  const { deploy } = (await open(t)).checkout({ f: `${SQLITE}\0\0\u0002`, 'a.db': '' });
  assert.doesNotMatch(await deploy({ volumes: ['./f:/f:ro'] }), /WAL/);
  assert.doesNotMatch(await deploy(), /WAL/);
  assert.match(await deploy({ volumes: ['./f:/f', './f:/g'] }), /In WAL mode/);
  const shared = { volumes: ['./a.db:/a', './a.db:/b'] };
  assert.doesNotMatch(await deploy(shared), /WAL/);
});
