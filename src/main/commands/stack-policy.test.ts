/** `backup`, `copies` and `expendable` in the top-level `x-skein`. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import {
  StackCoverage,
  VolumeMode,
  VolumeRecord,
  VolumeRecordState,
} from '../../shared/wire/gen/volume_records.ts';
import { SetVolumeSettingsRequest } from '../../shared/wire/gen/volumes.ts';
import { FakeTerminal } from '../cli/testing/control-socket.ts';
import { protectionProblems } from '../status/problems/data/protections.ts';
import {
  changesBackups,
  endsInheritedBackups,
} from '../workloads/volumes/settings/stack-policies.ts';
import {
  settingsOf,
  volumeNamed,
  volumePolicies,
  volumeRecords,
} from '../workloads/volumes/stored.ts';
import { run, socket, useCluster } from './testing/typed.ts';

const BLOCK = { backup: { to: 'vault', schedule: '0 3 * * *' }, copies: { count: 2, every: '1m' } };
const DB = { image: 'postgres', command: ['x'], volumes: ['data:/data'] };

const file = (block: object, own: object = {}): object => ({
  'x-skein': block,
  services: { db: DB },
  volumes: { data: { 'x-skein': own } },
});

const shop = (ofDb: object, own: object = {}): object => ({
  'x-skein': { copies: 1 },
  services: { app: { ...DB, volumes: ['files:/files'] }, db: { ...DB, deploy: ofDb } },
  volumes: { data: {}, files: { 'x-skein': own } },
});

async function deploy(stack: string, content: object, ...flags: string[]): Promise<string> {
  const args = ['-d', '--resolve-image=never', ...flags, '-c', '-', stack];
  const { stdout, stderr } = await run(
    'stack:deploy',
    args,
    new FakeTerminal({ input: JSON.stringify(content) }),
  );
  return stdout + stderr;
}

function addRecord(stack: string, name = `${stack}_data`): Promise<void> {
  const home = { nodeId: 'node1', hostname: 'm1' };
  const record = {
    name,
    source: name,
    stack,
    home,
    mode: VolumeMode.FOLLOW,
    state: VolumeRecordState.BOUND,
  };
  return socket.store.update((tx) => volumeRecords.create(tx, name, VolumeRecord.create(record)));
}

const settings = (name: string) =>
  socket.store.view((view) => settingsOf(view, volumeNamed(view, name)));
const summary = (name: string) => [settings(name)?.backup?.to, settings(name)?.copies?.count];
const versionOf = (name: string) =>
  socket.store.view((view) => view.services.byName(name)?.meta.version.index);

const endsBackups = (mode: VolumeMode): boolean =>
  socket.store.view((view) =>
    endsInheritedBackups(view, { name: 'mode_data', mode, dryRun: false, stack: '' }),
  );

const gaps = () =>
  socket.store
    .view((view) => protectionProblems(view, 0))
    .flatMap(({ code, name, reason }) => (name === 'gap_db' ? `${code}: ${reason}` : []))
    .join();

const withPaths = (skip: readonly string[] | undefined, ...paths: string[]) =>
  deploy('gap', {
    'x-skein': skip ? { backup: { ...BLOCK.backup, skip } } : {},
    services: { db: { ...DB, volumes: ['data:/data', '/srv/ro:/ro:ro', ...paths] } },
    volumes: { data: { 'x-skein': skip ? { backup: { pause: false } } : {} } },
  });

describe("a stack's backups and copies", () => {
  useCluster();

  test('[VAPI40] they reach volumes that appear later, and no other stack', async () => {
    await deploy('late', file(BLOCK));
    const anonymous = 'a'.repeat(64);
    await Promise.all([addRecord('late'), addRecord('late', anonymous), addRecord('other')]);
    for (const name of ['late_data', anonymous]) assert.deepEqual(summary(name), ['vault', 2]);
    assert.equal(settings('other_data'), undefined);
    assert.doesNotMatch((await run('volume:ls', [])).stdout, /stack:/);
    await run('volume:update', ['--copies=0', anonymous]);
    await deploy('late', file({ ...BLOCK, backup: { ...BLOCK.backup, to: 'safe' } }));
    assert.deepEqual(summary(anonymous), ['safe', undefined]);
  });

  test('[VAPI40] exempting a volume counts as a change of the backups, and other copies do not', async () => {
    await addRecord('key');
    await deploy('key', file(BLOCK));
    socket.store.view((view) => {
      const stored = volumePolicies.find(view, 'stack:key')[0]?.value;
      const changes = (change: object) =>
        changesBackups(view, SetVolumeSettingsRequest.create({ ...stored, ...change }));
      assert.equal(changes({ coverage: { ownCopies: ['key_data'] } }), false);
      assert.equal(changes({ coverage: { ownBackup: ['key_data'] } }), true);
      assert.equal(changes({ coverage: undefined }), true);
    });
  });

  test('[VAPI41] a volume adds keys, opts out, and returns', async () => {
    await addRecord('own');
    const own = { backup: { before: 'dump' }, copies: { pause: false } };
    await deploy('own', file(BLOCK, own));
    assert.deepEqual(summary('own_data'), ['vault', 2]);
    assert.partialDeepStrictEqual(settings('own_data')?.backup, {
      ...BLOCK.backup,
      before: ['dump'],
    });
    assert.match(await deploy('own', file(BLOCK), '--yes'), /own_data loses the hooks/);
    await deploy('own', file(BLOCK, { backup: false, copies: 0 }));
    assert.deepEqual(summary('own_data'), [undefined, undefined]);
    await deploy('own', file(BLOCK));
    assert.deepEqual(summary('own_data'), ['vault', 2]);
    assert.match(
      await deploy('own', file({ ...BLOCK, expendable: true }, own), '--yes'),
      /gets no more backups/,
    );
    assert.deepEqual(summary('own_data'), [undefined, undefined]);
    await assert.rejects(
      deploy('own', file({ backup: { to: 'vault', before: 'x' } })),
      /unknown key "before"/,
    );
    await assert.rejects(deploy('own', file({ copies: 9 })), /at most 5 copies/);
    await assert.rejects(deploy('own', file({ copies: { failover: 'auto' } })), /3 managers/);
  });

  test('[VAPI42] adding them changes no service, and removing them is dangerous', async () => {
    await addRecord('add');
    await deploy('add', file({}));
    const version = versionOf('add_db');
    assert.match(
      await deploy('add', file(BLOCK), '--refuse-dangerous', '--service=db'),
      /defaults of add/,
    );
    assert.equal(versionOf('add_db'), version);
    assert.doesNotMatch(await deploy('add', file(BLOCK)), /defaults of add/);
    await assert.rejects(deploy('add', file({}), '--refuse-dangerous'), /dangerous/);
    assert.deepEqual(summary('add_data'), ['vault', 2]);
    await deploy('add', file({}), '--yes');
    assert.equal(settings('add_data'), undefined);
  });

  test('[VAPI40] [VAPI42] mode loose is dangerous, changes the backups, and is named if a command has set it', async () => {
    await addRecord('mode');
    await deploy('mode', file(BLOCK));
    assert.deepEqual(
      [endsBackups(VolumeMode.LOOSE), endsBackups(VolumeMode.PINNED)],
      [true, false],
    );
    const loose = file(BLOCK, { mode: 'loose' });
    await assert.rejects(deploy('mode', loose, '--refuse-dangerous'), /dangerous/);
    assert.match(
      await deploy('mode', loose, '--yes'),
      /mode_data gets no more backups and loses its standby copies/,
    );
    assert.equal(endsBackups(VolumeMode.LOOSE), false);
    assert.doesNotMatch(await deploy('mode', loose), /gets no more|do not include/);
    assert.doesNotMatch(await deploy('mode', file(BLOCK)), /gets no more|do not include/);
    assert.deepEqual(summary('mode_data'), ['vault', 2]);
    await run('volume:update', ['--mode=loose', 'mode_data']);
    assert.match(
      await deploy('mode', file(BLOCK)),
      /do not include volume mode_data: .*mode loose/,
    );
  });

  test('[DATA7] the plan says once where new volumes start', async () => {
    const constrained = shop({ placement: { constraints: ['node.labels.disk!=slow'] } });
    assert.deepEqual((await deploy('one', constrained)).match(/volumes one_.*/g), [
      'volumes one_data, one_files fail over together, so their services run on one node if it can take them all',
    ]);
    assert.partialDeepStrictEqual(
      socket.store.view((view) => view.services.byName('one_app')?.spec.annotations.labels),
      { 'com.skein.data-group.constraints': 'node.labels.disk!=slow' },
    );
    const version = versionOf('one_app');
    await Promise.all([addRecord('one'), addRecord('one', 'one_files')]);
    assert.doesNotMatch(await deploy('one', constrained), /together/);
    assert.equal(versionOf('one_app'), version);
    await addRecord('old');
    assert.match(await deploy('old', shop({})), /their services run on node m1/);
    assert.doesNotMatch(await deploy('two', shop({}, { copies: 1 })), /together/);
    const large = shop({ resources: { reservations: { memory: '900G' } } });
    assert.match(await deploy('big', large), /cannot all be copied together.*reservations/);
  });

  test('[VAPI42] the plan names the data that they miss', async () => {
    const volumes = ['/srv/up:/up', '/srv/ro:/ro:ro', 'share:/share', 'cache:/cache'];
    const output = await deploy('miss', {
      'x-skein': { copies: BLOCK.copies },
      services: { db: { ...DB, volumes } },
      volumes: {
        share: { driver: 'ceph' },
        cache: { 'x-skein': { mode: 'per-node' } },
        unused: {},
      },
    });
    assert.deepEqual(output.match(/(?<=copies do not include )[^:]+/g)?.toSorted(), [
      'directory /srv/up',
      'volume miss_share',
    ]);
    assert.doesNotMatch(output, /gets no/);
  });

  test('[VAPI85] a new writable host path is refused unless it is skipped, and an old one is a problem', async () => {
    const [pg, logs] = ['/srv/pg:/pg', '/var/log/db:/logs'];
    await withPaths(undefined, pg);
    await assert.rejects(
      withPaths([], pg),
      /gap_db can write to \/srv\/pg .*\{ skip: \[\/srv\/pg\] \}/,
    );
    await assert.rejects(withPaths(['pg'], pg), /absolute paths/);
    assert.doesNotMatch(await withPaths(['/srv/'], pg), /do not include/);
    assert.equal(gaps(), '');
    // As version 0.7 has stored it.
    await socket.store.update((tx) => {
      for (const { id, value } of volumePolicies.find(tx, 'stack:gap'))
        volumePolicies.update(tx, id, { ...value, coverage: StackCoverage.create() });
    });
    assert.match(gaps(), /^backup-partial: .* not include \/srv\/pg on its node/);
    await withPaths([], pg, '/var/run/app.sock:/app.sock');
    await assert.rejects(withPaths([], pg, logs), /can write to \/var\/log\/db on/);
  });
});
