/** `skein stack rm --volumes`. The test answers for node m1. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { DIRECTORY_ORIGIN_LABEL } from '../../../shared/model/data/sent-archives.ts';
import { UpdateServiceRequestRollback } from '../../../shared/wire/gen/control.ts';
import { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { storedImageReference } from '../../../shared/model/images/stored-images.ts';
import { FACTS } from '../../../shared/model/nodes/facts.ts';
import { VolumeBackupState } from '../../../shared/wire/gen/backups.ts';
import { ImageRecord } from '../../../shared/wire/gen/images.ts';
import { BindRecord, ServiceMountsRecord } from '../../../shared/wire/gen/mounts.ts';
import { Node, Secret, Service, Task } from '../../../shared/wire/gen/objects.ts';
import { MountType, NodeStatusState, TaskState } from '../../../shared/wire/gen/types.ts';
import { VolumeMode, VolumeRecord } from '../../../shared/wire/gen/volume_records.ts';
import type { ReportedVolume } from '../../../shared/wire/gen/volumes.ts';
import type { Init } from '../../../shared/wire/runtime.ts';
import { CommandError } from '../../cli/command-error.ts';
import { FakeTerminal, openControlSocket } from '../../cli/testing/control-socket.ts';
import { Channel } from '../../cluster/rpc/client.ts';
import { HeldCopy } from '../../../shared/wire/gen/volume_jobs.ts';
import { realEnv } from '../../env.ts';
import { imageRecords, IMAGES } from '../../workloads/images/stored.ts';
import { backupStates } from '../../workloads/volumes/backup-state.ts';
import { volumeDeclarations } from '../../workloads/volumes/declarations.ts';
import { bindRecords, serviceMountsRecords } from '../../workloads/volumes/node-data/stored.ts';
import { updatePolicy, volumeDiscards, volumeRecords } from '../../workloads/volumes/stored.ts';
import { until } from '../../../../test/support/until.ts';
import { ready, run, useCluster } from '../testing/typed.ts';
import { inPreview } from '../../../shared/client/previews.ts';
import { isPreview } from '../../workloads/previews/stored.ts';

useCluster();

const [M1, W1] = [
  { nodeId: 'manager', hostname: 'm1' },
  { nodeId: 'down', hostname: 'w1' },
];
const ANONYMOUS = 'a'.repeat(64);
const labelsOf = (stack: string) => ({ 'com.docker.stack.namespace': stack });

const DOCKER = { type: FACTS.runtime, name: 'docker' };

type Mounted = { own?: string[]; external?: string[]; sent?: string[]; image?: string };

const mountsOf = (sources: string[], labels: Record<string, string>) =>
  sources.map((source) => ({
    type: MountType.VOLUME,
    source,
    target: `/${source}`,
    volumeOptions: { labels },
  }));

function specOf(name: string, stack: string, mounted: Mounted): ServiceSpec {
  const { own = [], external = [], sent = [], image = 'web' } = mounted;
  const mounts = [
    ...mountsOf(own, labelsOf(stack)),
    ...mountsOf(external, {}),
    ...mountsOf(sent, { ...labelsOf(stack), [DIRECTORY_ORIGIN_LABEL]: '0:0:755' }),
  ];
  return ServiceSpec.create({
    annotations: { name, labels: labelsOf(stack) },
    mode: { case: 'replicated', value: { replicas: 1n } },
    task: { runtime: { case: 'container', value: { image, mounts } } },
  });
}

async function openLab(t: TestContext) {
  const abilities = ['previews', 'file-copies'].map((name) => ({ type: FACTS.mounts, name }));
  const engine = { plugins: [DOCKER, ...abilities] };
  let held: readonly HeldCopy[] = [];
  const socket = await openControlSocket({
    reports: { copiesOf: () => held },
    nodes: [Node.create({ id: M1.nodeId, status: ready, description: { hostname: 'm1', engine } })],
  });
  const { store } = socket;
  const channel = new Channel({ to: 'socket', path: socket.path });
  const leader = channel.service('NodeVolumes');
  const disk = new Map<string, Init<ReportedVolume>>();
  const faults = new Map<string, string>();
  const stopping = new AbortController();
  const obeying = (async () => {
    for await (const order of leader.WatchOrders({}, { signal: stopping.signal })) {
      const { id, archive } = order;
      const name = order.deleteFile?.path ?? order.name;
      const error = faults.get(name) ?? '';
      if (error === '') disk.delete(name);
      const changes = {
        deleted: ['index.html'],
        hasWrites: archive?.volume.endsWith('uploads') ?? false,
      };
      await leader.CompleteOrder({ id, error, changes });
    }
  })();
  t.after(async () => {
    stopping.abort();
    await Promise.allSettled([obeying]);
    channel[Symbol.dispose]();
    await socket[Symbol.asyncDispose]();
  });
  await leader.Report({});
  return {
    store,
    volumes: channel.service('Volumes'),
    releases: channel.service('Releases'),
    socket,
    faults,
    holds: (copies: Init<HeldCopy>[]) => void (held = copies.map((each) => HeldCopy.create(each))),
    claim: (stack: string) => channel.service('Previews').ClaimPreview({ stack }),
    isPreview: (stack: string) => store.view((view) => isPreview(view, stack)),
    onDisk: () => [...disk.keys()].toSorted(),
    stored: () => store.view((view) => [...view.resources.all()].map(({ id }) => id).toSorted()),
    rm: (...argv: string[]) => run('stack:rm', argv, new FakeTerminal(), socket),
    /** Without `record`, each node has its own. */
    async volume(name: string, stack: string, record?: Init<VolumeRecord>, isLocal = true) {
      if (record !== undefined) {
        const value = VolumeRecord.create({ name, source: name, stack, home: M1, ...record });
        await store.update((tx) => volumeRecords.create(tx, name, value));
      }
      if ((record?.home ?? M1) !== M1) return;
      disk.set(name, { name, stack, isLocal, recordId: record ? name : '' });
      await leader.Report({ volumes: [...disk.values()] });
    },
    /** A single file that a removed service has written to. */
    async writtenFile(stack: string) {
      const path = `/files/${stack}`;
      const changedFiles = [{ nodeId: M1.nodeId, path, key: `${stack}:./db.json` }];
      const record = ServiceMountsRecord.create({ serviceId: stack, changedFiles });
      await store.update((tx) => serviceMountsRecords.create(tx, stack, record));
      disk.set(path, {});
      return path;
    },
    /** Stores the service as version 0.6 has done. */
    service: (name: string, stack: string, mounted: Mounted) =>
      store.update((tx) =>
        tx.services.create(Service.create({ id: name, spec: specOf(name, stack, mounted) })),
      ),
    /** Creates or updates service shop_web. */
    async deploy(
      mounted: Mounted,
      rollback: UpdateServiceRequestRollback = UpdateServiceRequestRollback.NONE,
    ) {
      const control = channel.service('Control');
      const spec = specOf('shop_web', 'shop', mounted);
      const known = store.view((view) => view.services.byName('shop_web'));
      if (known === undefined) return void (await control.CreateService({ spec }));
      await control.UpdateService({
        serviceId: known.id,
        serviceVersion: known.meta.version,
        spec,
        rollback,
      });
    },
    /** Adds node w1, which has not reported. */
    worker: (state: NodeStatusState) =>
      store.update((tx) => {
        const description = { hostname: 'w1', engine };
        tx.nodes.create(Node.create({ id: W1.nodeId, status: { state }, description }));
      }),
  };
}

test("[VAPI72] stack rm --volumes asks first, and leaves nothing of a stack but its backups' records", async (t) => {
  const lab = await openLab(t);
  await lab.volume('shop_old_data', 'shop_old', {});
  await lab.volume('shop_old_cache', 'shop_old');
  await lab.store.update((tx) => {
    bindRecords.create(tx, 'old-bind', BindRecord.create({ service: 'shop_old_web' }));
    const state = VolumeBackupState.create({ name: 'shop_data', targetIds: ['vault'] });
    backupStates.create(tx, 'backups', state);
  });
  await lab.service('shop_old_web', 'shop_old', { own: ['shop_old_data'] });
  await lab.rm('shop_old');
  const before = lab.stored();

  await lab.volume('shop_data', 'shop', {});
  await lab.volume('shop_old_logs', 'shop');
  await lab.volume(ANONYMOUS, 'shop');
  await lab.service('shop_web', 'shop', { own: ['shop_data', 'shop_old_logs', 'shop_unused'] });
  await lab.store.update((tx) => {
    for (const name of ['shop_data', 'shop_unused', 'stack:shop'])
      updatePolicy(tx, name, { mode: VolumeMode.PINNED }, realEnv.newId);
    bindRecords.create(tx, 'bind', BindRecord.create({ service: 'shop_web', isUsed: true }));
    const changedFiles = [{ key: 'shop:./db', path: '/files/db', nodeId: M1.nodeId }];
    serviceMountsRecords.create(tx, 'files', ServiceMountsRecord.create({ changedFiles }));
    backupStates.create(tx, 'never', VolumeBackupState.create({ name: 'shop_old_logs' }));
  });
  await assert.rejects(
    lab.rm('--volumes', 'shop'),
    /: a{64}, shop_data, shop_old_logs, shop_unused\. Add --yes/,
  );
  assert.ok(lab.store.view((view) => view.services.get('shop_web')));

  const { stdout, stderr } = await lab.rm('--volumes', '--yes', 'shop');
  assert.equal(stdout, 'shop\n');
  assert.match(stderr, /stays: \/files\/db on node m1/);
  assert.deepEqual(lab.onDisk(), ['shop_old_cache', 'shop_old_data']);
  assert.deepEqual(lab.stored(), before);
  assert.match((await lab.rm('--volumes', 'shpo')).stderr, /stack shpo has no services or volumes/);
});

test('[VAPI72] stack rm --volumes deletes the built images that no other stack uses', async (t) => {
  const lab = await openLab(t);
  const images = ['shop/web', 'shop/web', 'shop/pushed', 'shop_old/web'].map((name, at) =>
    ImageRecord.create({ name, digest: `sha256:${String(at).repeat(64)}`, isBuilt: at !== 2 }),
  );
  await lab.store.update((tx) => {
    for (const image of images) IMAGES.create(tx, realEnv.newId(), image);
  });
  const [shared = '', own = ''] = images.map((image) =>
    storedImageReference({ ...image, tag: '' }),
  );
  await lab.service('live_web', 'live', { image: shared });
  await lab.service('shop_web', 'shop', { image: own });
  const { stderr } = await lab.rm('--volumes', 'shop');
  assert.match(stderr, /This also deletes the built images named shop\/web that/);
  assert.match(stderr, /images named shop\/pushed stay.*skein image prune --all/);
  const digits = lab.store.view(imageRecords).map(({ digest }) => digest.slice(-1));
  assert.deepEqual(digits.toSorted(), ['0', '2', '3']);
});

for (const isRemovedFirst of [false, true]) {
  test(`[VAPI73] data that is not only the stack's stays${isRemovedFirst ? ' after a plain removal' : ''}`, async (t) => {
    const lab = await openLab(t);
    for (const name of ['own', 'shared', 'protected', 'dir-site', 'dir-uploads'])
      await lab.volume(`shop_${name}`, 'shop', {});
    await lab.volume('shop_given', '', {});
    await lab.volume('shop_nfs', 'shop', undefined, false);
    await lab.volume('blog_data', 'blog', {});
    await lab.service('shop_web', 'shop', {
      own: ['shop_own', 'shop_shared', 'blog_data'],
      sent: ['shop_dir-site', 'shop_dir-uploads'],
      external: ['shop_protected', 'shop_given'],
    });
    await lab.service('blog_web', 'blog', { external: ['shop_shared'] });
    if (isRemovedFirst) await lab.rm('shop');
    const { stderr } = await lab.rm('--volumes', '--yes', 'shop');
    assert.match(stderr, /set-aside data: shop_dir-site, shop_own\.\n/);
    assert.match(stderr, /shop_shared stays: service blog_web uses it/);
    assert.match(stderr, /shop_dir-uploads on node m1 stays/);
    await lab.rm('--volumes', '--yes', 'shop');
    assert.deepEqual(lab.onDisk(), [
      'blog_data',
      'shop_dir-uploads',
      'shop_given',
      'shop_nfs',
      'shop_protected',
      'shop_shared',
    ]);
  });
}

test('[VAPI74] stack rm --volumes fails with a list of what is left, and can be repeated', async (t) => {
  const lab = await openLab(t);
  await lab.worker(NodeStatusState.DOWN);
  await assert.rejects(lab.rm('--volumes', '--yes', 'shop'), /any volumes on node w1/);
  await lab.volume('shop_away', 'shop', { home: W1 });
  await lab.volume('shop_copied', 'shop', { standbys: [{ place: W1, directory: 'copy' }] });
  await lab.volume('shop_stuck', 'shop', {});
  await lab.service('shop_web', 'shop', { own: ['shop_away', 'shop_copied', 'shop_stuck'] });
  lab.faults.set('shop_stuck', 'volume is in use');
  const left = async (): Promise<string[]> => {
    const failure = await lab.rm('--volumes', '--yes', 'shop').catch((error: unknown) => error);
    assert.ok(failure instanceof CommandError && failure.exitCode === 1);
    return failure.lines.slice(1, -1).map((line) => line.trim());
  };
  const away = 'volume shop_away on node w1: the node is down';
  const copy = 'a copy of volume shop_copied on node w1: the node is down';
  const any = 'any volumes on node w1: the node is down';
  assert.deepEqual(await left(), [
    away,
    'volume shop_stuck on node m1: volume is in use',
    any,
    copy,
  ]);
  assert.deepEqual(lab.onDisk(), ['shop_stuck']);
  lab.faults.clear();
  assert.deepEqual(await left(), [away, any, copy]);
  await lab.store.update((tx) => tx.nodes.remove(W1.nodeId));
  const { stderr } = await lab.rm('--volumes', '--yes', 'shop');
  assert.match(stderr, /shop_away stays on a host that was removed/);
  assert.deepEqual([lab.onDisk(), lab.store.view((view) => volumeRecords.all(view))], [[], []]);
});

test('[VAPI72] a directory with only sent files is listed, and needs no --yes', async (t) => {
  const lab = await openLab(t);
  await lab.volume('shop_dir-site', 'shop', {});
  await lab.service('shop_web', 'shop', { sent: ['shop_dir-site'] });
  const { stderr } = await lab.rm('--volumes', 'shop');
  assert.match(stderr, /will be deleted.*: shop_dir-site\./);
  assert.deepEqual(lab.onDisk(), []);
});

test('[VAPI72] a volume that is reported after the question is not deleted', async (t) => {
  const lab = await openLab(t);
  await lab.volume('shop_data', 'shop', {});
  const { volumes } = await lab.volumes.RemoveStackData({ stack: 'shop', dryRun: true });
  await lab.volume('shop_late', 'shop');
  await lab.volume('shop_dir-late', 'shop', { receivesFiles: true });
  await lab.volume(ANONYMOUS, 'shop');
  const { left, notes } = await lab.volumes.RemoveStackData({ stack: 'shop', volumes });
  assert.deepEqual(lab.onDisk(), [ANONYMOUS, 'shop_dir-late', 'shop_late']);
  assert.deepEqual(left, [
    'volume shop_dir-late: it was not in the confirmed list',
    'volume shop_late: it was not in the confirmed list',
  ]);
  assert.match(notes.join(), /a{64} stays: it was not in the confirmed list/);
});

test('[VAPI72] stack rm --volumes lists copies and set-aside data, and warns as a plain removal does', async (t) => {
  const lab = await openLab(t);
  await lab.volume('shop_data', 'shop', {
    standbys: [{ place: W1, directory: 'copy' }],
    setAside: [{ place: W1, directory: 'old' }],
  });
  await lab.store.update((tx) => {
    const mode = { case: 'replicatedJob', value: { totalCompletions: 1n } } as const;
    const spec = { ...specOf('shop_import', 'shop', {}), mode };
    tx.services.create(Service.create({ id: 'job', spec }));
    const [status, desiredState] = [{ state: TaskState.RUNNING }, TaskState.COMPLETE];
    tx.tasks.create(
      Task.create({ id: 'run', serviceId: 'job', nodeId: M1.nodeId, status, desiredState }),
    );
  });
  const stopWatching = lab.store.watch(({ changes }) => {
    if (changes.some(({ kind }) => kind === 'service'))
      setImmediate(() => void lab.store.update((tx) => tx.tasks.remove('run')));
  });
  t.after(stopWatching);
  const { stderr } = await lab.rm('--volumes', '--yes', 'shop');
  assert.match(
    stderr,
    /deletes standby copy shop_data\.skein-copy on node w1, set-aside data shop_data\.skein-old on node w1\./,
  );
  assert.match(stderr, /job shop_import is running/);
});

test('[VAPI73] a sent directory stays if it has data that cannot be examined', async (t) => {
  const lab = await openLab(t);
  const standbys = [{ place: M1, directory: 'copy' }];
  await lab.volume('shop_dir-restored', 'shop', { setAside: [{ place: M1, directory: 'old' }] });
  await lab.volume('shop_dir-removed', 'shop', { home: W1, standbys });
  await lab.volume('shop_dir-missing', 'shop', { home: { ...M1 }, standbys });
  await lab.deploy({ sent: ['shop_dir-restored', 'shop_dir-removed', 'shop_dir-missing'] });
  const { stderr } = await lab.rm('--volumes', '--yes', 'shop');
  assert.match(stderr, /shop_dir-restored stays: .* has data that was set aside/);
  assert.match(stderr, /shop_dir-removed stays: .* its node was removed/);
  assert.match(stderr, /shop_dir-missing stays: .* only its standby copies are left/);
  assert.equal(lab.store.view((view) => volumeRecords.all(view)).length, 3);
});

test('[VAPI75] the mount, and not the name, makes a volume a sent directory', async (t) => {
  const lab = await openLab(t);
  await lab.volume('shop_dir-uploads', 'shop');
  await lab.volume('shop_dir-cached-uploads', 'shop', {});
  await lab.deploy({ sent: ['shop_dir-uploads'], own: ['shop_dir-cached-uploads'] });
  await lab.deploy({});
  await lab.rm('--volumes', '--yes', 'shop');
  assert.deepEqual(lab.onDisk(), ['shop_dir-uploads']);
});

test('[VAPI72] the mirror of a running copy is deleted, although its node has not reported it', async (t) => {
  const lab = await openLab(t);
  await lab.volume('shop_data', 'shop', { copyRun: {} });
  await lab.volumes.Remove({ id: 'shop_data' });
  const orders = lab.store.view((view) => volumeDiscards.all(view));
  assert.partialDeepStrictEqual(orders, [{ value: { nodeId: M1.nodeId, directory: 'mirror' } }]);
});

test('[VAPI75] a restored volume is not taken for a sent directory', async (t) => {
  const lab = await openLab(t);
  await lab.volume('shop_data', 'shop', { receivesFiles: true });
  await lab.deploy({ own: ['shop_data'] });
  await assert.rejects(lab.rm('--volumes', 'shop'), /Add --yes/);
  await lab.rm('--volumes', '--yes', 'shop');
  assert.deepEqual(lab.onDisk(), []);
});

test('[VAPI75] a volume stays external until a deploy declares it as its own', async (t) => {
  const lab = await openLab(t);
  for (const name of ['older', 'tracked', 'returned', 'undone']) await lab.volume(name, 'shop', {});
  await lab.volume('untracked', 'shop');
  await lab.service('shop_web', 'shop', { external: ['older'], own: ['tracked'] });
  await lab.deploy({ external: ['tracked', 'untracked', 'returned', 'absent'], own: ['undone'] });
  await lab.deploy({ external: ['undone'] });
  await lab.deploy({}, UpdateServiceRequestRollback.PREVIOUS);
  await lab.deploy({ own: ['returned'] });
  await lab.rm('--volumes', '--yes', 'shop');
  await lab.rm('--volumes', '--yes', 'shop');
  const kept = ['older', 'tracked', 'undone', 'untracked'];
  assert.deepEqual(lab.onDisk(), kept);
  const declared = lab.store.view((view) => volumeDeclarations.all(view));
  assert.deepEqual(declared.map(({ value }) => value.name).toSorted(), kept);
});

test('[VAPI74] stack rm --volumes fails while a node that is up has not reported its volumes', async (t) => {
  const lab = await openLab(t);
  await lab.worker(NodeStatusState.READY);
  await assert.rejects(
    lab.rm('--volumes', 'shop'),
    /node w1: the node has not reported its volumes/,
  );
});

test('[VAPI74] stack rm --volumes fails while a node has set-aside data that no record names', async (t) => {
  const lab = await openLab(t);
  await lab.volume('shop_data', 'shop', {});
  lab.holds([
    { name: 'shop_data', directory: 'lost-former' },
    { name: 'other_data', directory: 'lost-former' },
  ]);
  const left = /volume shop_data: node m1 has .*"docker volume rm shop_data\.skein-lost-former"/;
  await assert.rejects(lab.rm('--volumes', '--yes', 'shop'), left);
  await assert.rejects(lab.rm('--volumes', '--yes', 'shop'), left);
  lab.holds([{ name: 'other_data', directory: 'lost-former' }]);
  await lab.rm('--volumes', '--yes', 'shop');
  assert.deepEqual(lab.onDisk(), []);

  // Nobody carries out the order to delete recorded data, so this node must not be awaited.
  await lab.volume('shop_moved', 'shop', { setAside: [{ place: W1, directory: 'known-former' }] });
  lab.holds([{ name: 'shop_moved', directory: 'known-former' }]);
  await lab.rm('--volumes', '--yes', 'shop');
});

test("[PRV6] a preview's written directories and pushed images go too, and its record goes last", async (t) => {
  const lab = await openLab(t);
  const stack = 'shop-pr-1';
  await lab.claim(stack);
  const [data, uploads] = [`${stack}_data`, `${stack}_dir-uploads`];
  for (const name of [data, uploads]) await lab.volume(name, stack, {});
  await lab.service(`${stack}_web`, stack, { own: [data], sent: [uploads] });
  const image = ImageRecord.create({ name: `${stack}/web`, digest: `sha256:${ANONYMOUS}` });
  await lab.store.update((tx) => {
    IMAGES.create(tx, 'image', image);
    // A restore of the cluster brings back the records of volumes that were deleted since.
    volumeRecords.create(
      tx,
      'lost',
      VolumeRecord.create({ name: `${stack}_lost`, stack, home: M1 }),
    );
    for (const name of [`${stack}_unused`, 'shop_later'])
      updatePolicy(tx, name, { mode: VolumeMode.FOLLOW }, () => name);
  });
  await assert.rejects(lab.rm('--volumes', stack), /--yes/);
  await lab.worker(NodeStatusState.DOWN);
  await assert.rejects(lab.rm('--volumes', '--yes', stack), /any volumes on node w1/);
  await lab.volumes.RemoveStackData({ stack, volumes: ['shop_later'] });
  assert.ok(lab.isPreview(stack));
  await lab.store.update((tx) => tx.nodes.remove(W1.nodeId));
  await lab.rm('--volumes', '--yes', stack);
  assert.deepEqual([lab.onDisk(), lab.stored()], [[], ['shop_later']]);
});

test("[PRV6] a preview's written files are deleted, and it stays until they are", async (t) => {
  const lab = await openLab(t);
  await lab.claim('shop-pr-1');
  const [own, other] = [await lab.writtenFile('shop-pr-1'), await lab.writtenFile('shop-pr-10')];
  lab.faults.set(own, 'the disk is read-only');
  await assert.rejects(
    lab.rm('--volumes', '--yes', 'shop-pr-1'),
    /on node m1: the disk is read-only/,
  );
  assert.ok(lab.isPreview('shop-pr-1'));
  lab.faults.clear();
  await lab.rm('--volumes', '--yes', 'shop-pr-1');
  assert.deepEqual([lab.onDisk(), lab.stored()], [[other], ['shop-pr-10']]);
  // That file is an ordinary stack's, so no preview may take its name.
  await assert.rejects(lab.claim('shop-pr-10'), /an ordinary stack with written files/);
});

test('[PRV6] --yes also deletes the volumes of the deploy that a removal has waited for', async (t) => {
  const lab = await openLab(t);
  const stack = 'shop-pr-1';
  await lab.claim(stack);
  const lock = { stack, lockId: 'deploy', action: 'deploy' };
  await lab.releases.LockStack(lock, inPreview(stack));
  const terminal = new FakeTerminal();
  const removal = run('stack:rm', ['--volumes', '--yes', stack], terminal, lab.socket);
  await until('the removal waits', 60_000, () => terminal.stderr.includes('is locked'));
  await lab.volume(`${stack}_data`, stack, {});
  await lab.releases.UnlockStack(lock);
  await removal;
  assert.deepEqual([lab.onDisk(), lab.isPreview(stack)], [[], false]);
});

test("[PRV6] a preview's record stays while it has other objects, and an image that only it names stays in use", async (t) => {
  const lab = await openLab(t);
  const stack = 'shop-pr-1';
  await lab.claim(stack);
  const image = ImageRecord.create({ name: `${stack}/web`, digest: `sha256:${ANONYMOUS}` });
  const spec = { annotations: { name: `${stack}_key`, labels: labelsOf(stack) } };
  await lab.store.update((tx) => {
    IMAGES.create(tx, 'image', image);
    tx.secrets.create(Secret.create({ id: 'key', spec }));
  });
  await lab.service('live_web', 'live', { image: storedImageReference({ ...image, tag: '' }) });
  assert.deepEqual((await lab.volumes.RemoveStackData({ stack })).left, ['its secrets']);
  assert.ok(lab.isPreview(stack));
  const { stderr } = await lab.rm('--volumes', '--yes', stack);
  assert.match(stderr, /images named shop-pr-1\/web stay: other stacks use them/);
  assert.deepEqual(lab.stored(), ['image']);
});

test("[PRV2] a node's own volume keeps a name from becoming a preview, but one whose record a restore has lost does not", async (t) => {
  const lab = await openLab(t);
  await lab.volume('shop-pr-1_cache', 'shop-pr-1');
  await assert.rejects(lab.claim('shop-pr-1'), /ordinary stack with volumes/);
  const request = { stack: 'shop-pr-1', volumes: ['shop-pr-1_cache'] };
  await lab.volumes.RemoveStackData(request, inPreview('shop-pr-1'));
  await lab.volume('shop-pr-2_data', 'shop-pr-2', {});
  await lab.store.update((tx) => volumeRecords.remove(tx, 'shop-pr-2_data'));
  await lab.claim('shop-pr-2');
  await lab.rm('--volumes', '--yes', 'shop-pr-2');
  assert.deepEqual([lab.onDisk(), lab.stored()], [['shop-pr-1_cache'], []]);
});

test('[VAPI72] under a Docker Engine as leader, stack rm --volumes changes nothing', async () => {
  await using old = await openControlSocket({ hasVolumes: false });
  const spec = { annotations: { name: 'shop_web', labels: labelsOf('shop') } };
  await old.store.update((tx) => tx.services.create(Service.create({ id: 'web', spec })));
  await assert.rejects(
    run('stack:rm', ['--volumes', '-y', 'shop'], new FakeTerminal(), old),
    /the leader is a Docker Engine/,
  );
  assert.ok(old.store.view((view) => view.services.get('web')));
});
