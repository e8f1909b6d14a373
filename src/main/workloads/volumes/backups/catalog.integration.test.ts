/** Finding backups in a target that another cluster, or an earlier target, has written. With real restic. */
import assert from 'node:assert/strict';
import { mkdir, mkdtempDisposable, readdir, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { needsRestic } from '../../../../../test/support/backup-programs.ts';
import { useCheapResticKeys, useCheapStateKeys } from '../../../../../test/support/cheap-keys.ts';
import {
  CreateBackupTargetRequest,
  StoredBackupTarget,
} from '../../../../shared/wire/gen/backups.ts';
import {
  VolumeBackupSettings,
  VolumeRecord,
  VolumeRetention,
} from '../../../../shared/wire/gen/volume_records.ts';
import { fetchClusterBackup } from '../../../runtime/restore/from-target.ts';
import { unknownBackupProblems } from '../../../status/problems/data/unknown-backups.ts';
import { Repository } from '../../../../shared/restic/repository.ts';
import { backupStateOf, changeBackupState } from '../backup-state.ts';
import { defaultPoint } from '../../../../shared/model/backups/default-point.ts';
import { restorePoints } from '../../../../shared/model/backups/restore-points.ts';
import { claimFilesOf } from './claim-files.ts';
import { holdBackups, readOnlyTargets, writerTags } from './hold.ts';
import { requireWriter, resume } from './writer.ts';
import { localRepository } from './local-restic.ts';
import { clusterAccess, existingTarget, putTarget, volumeAccess } from './stored.ts';
import { benchTerm } from './testing/term.ts';
import { backupKeys, checkBackups, listBackups } from './catalog.ts';
import { ClusterState } from './cluster-state.ts';
import { createTarget, removeTarget } from './targets.ts';

test('a target with the backups of another cluster', needsRestic, async (t) => {
  useCheapResticKeys(t);
  useCheapStateKeys(t);
  await using root = await mkdtempDisposable(join(tmpdir(), 'skein-catalog-'));
  const at = (...path: readonly string[]): string => join(root.path, ...path);
  const { signal } = t;
  const term = benchTerm();
  const create = (name: string) =>
    createTarget(
      term,
      CreateBackupTargetRequest.create({ name, location: at(name), passphrase: 'p' }),
      signal,
    );
  assert.equal((await create('vault')).warning, '');
  assert.deepEqual(await readdir(at('vault/cluster/locks')), []);
  const of = { name: 'data', recordId: '', target: '', stack: '' };
  const access = volumeAccess(
    term.store.view((view) => existingTarget(view, 'vault')),
    { name: 'data', recordId: 'r' },
  );
  const repository = localRepository(access, signal);
  await repository.init();
  await writeFile(at('file'), 'orders');
  const { id } = await repository.backup({ directory: root.path, paths: ['file'], host: 'h' });
  await mkdir(at('vault/volumes/data-2-other'));
  const listed = async (selector = of) => {
    const { backups, ...rest } = await listBackups(term, selector, signal);
    return { ids: backups.map((each) => `${each.name} ${each.recordId} ${each.id}`), ...rest };
  };
  const found = { ids: [`data r ${id}`], errors: [], warnings: [], runningPointIds: [] };

  await t.test(
    '[BAK18] its backups are found without a record, also after the target was created again',
    async () => {
      await rm(at('vault/cluster'), { recursive: true });
      await term.store.update((tx) => removeTarget(tx, { name: 'vault', force: true }));
      await create('vault');
      assert.deepEqual(await listed(), found);
      assert.deepEqual(
        (await backupKeys(term, of, signal)).keys.map(({ password }) => password),
        [access.password],
      );
    },
  );

  await t.test(
    '[BAK25] the backup of an unconfirmed attempt is listed with a warning',
    async () => {
      const options = { directory: root.path, paths: ['file'], host: 'h', tags: ['pause=lost'] };
      const doubtful = await repository.backup(options);
      const volume = { id: 'r', value: VolumeRecord.create({ name: 'data' }) };
      await term.store.update((tx) =>
        changeBackupState(tx, volume, () => ({ unconfirmedPauseIds: ['lost'] })),
      );
      const { backups, warnings } = await listBackups(term, { ...of, target: 'vault' }, signal);
      assert.deepEqual(
        backups.map(({ isIncomplete }) => isIncomplete),
        [false, true],
      );
      assert.match(warnings.join(), new RegExp(`^backup ${doubtful.id} .* may lack files`));
      for (const file of await readdir(at('vault', access.path, 'snapshots')))
        if (file.startsWith(doubtful.id)) await rm(at('vault', access.path, 'snapshots', file));
    },
  );

  await t.test(
    "[BAK122] backups are ordered by the leader's times, and future dates are pointed out",
    async () => {
      const nowMs = Date.now();
      const backUp = (days: number) => {
        const earliest = new Date(nowMs + days * 86_400_000).toISOString();
        const tags = ['part=data-r', `earliest=${earliest}`];
        return repository.backup({ directory: root.path, paths: ['file'], host: 'h', tags });
      };
      // The snapshots' own times, which are the node's, have the opposite order.
      const made = [await backUp(101), await backUp(100)].map((each) => each.id);
      const { backups, warnings } = await listBackups(term, { ...of, target: 'vault' }, signal);
      assert.deepEqual(
        backups.map((each) => each.id),
        [id, ...made.toReversed()],
      );
      assert.match(warnings.join(), /dated in the future/);
      for (const file of await readdir(at('vault', access.path, 'snapshots')))
        if (!file.startsWith(id)) await rm(at('vault', access.path, 'snapshots', file));
    },
  );

  await t.test(
    '[BAK19] a restored cluster writes only to a target that it has initialized',
    async () => {
      await term.store.update((tx) => holdBackups(tx, 'hold'));
      await create('scratch');
      assert.deepEqual(term.store.view(readOnlyTargets), ['vault']);
      const member = {
        id: 'r',
        record: VolumeRecord.create(),
        backup: VolumeBackupSettings.create({ to: 'vault' }),
      };
      assert.match(
        (await new ClusterState(term).save([member], 'always', signal)) ?? '',
        /is read-only/,
      );
      assert.deepEqual(await readdir(at('vault/cluster/snapshots')), []);
      // No lock can be written now.
      await rm(at('vault', access.path, 'locks'), { recursive: true });
      await writeFile(at('vault', access.path, 'locks'), '');
      assert.equal((await checkBackups(term, { of, readAll: true }, signal)).results[0]?.error, '');
    },
  );

  await t.test("[BAK17] a refused clean-up of the cluster's state fails no backup", async (own) => {
    own.mock.method(Repository.prototype, 'forget', () => Promise.reject(new Error('refused')));
    const backup = VolumeBackupSettings.create({ to: 'scratch' });
    const member = { id: 's', record: VolumeRecord.create({ name: 'logs-2' }), backup };
    let warning = '';
    const error = await new ClusterState(term).save([member], 'always', signal, {
      onWarning: (text) => (warning = text),
    });
    assert.equal(error, undefined);
    assert.match(warning, /cannot remove old backups of the cluster's state .*refused/);
    const state = term.store.view((view) => backupStateOf(view, 's'));
    assert.deepEqual([state?.clusterFailure, state?.retentionFailure?.error], [undefined, warning]);
  });

  await t.test(
    "[BAK76] [BAK23] a deployer's backup saves the state only to a target without one, and ignores a damaged one",
    async () => {
      await create('fresh');
      const backup = VolumeBackupSettings.create({ to: 'fresh' });
      const member = { id: 'f', record: VolumeRecord.create({ name: 'logs-3' }), backup };
      for (let count = 0; count < 2; count += 1) {
        assert.equal(await new ClusterState(term).save([member], 'if absent', signal), undefined);
        assert.equal((await readdir(at('fresh/cluster/snapshots'))).length, 1);
      }
      await writeFile(at('fresh/cluster/snapshots', 'a'.repeat(64)), 'damaged'.repeat(30));
      assert.equal(await new ClusterState(term).save([member], 'if absent', signal), undefined);
      await term.store.update((tx) => removeTarget(tx, { name: 'fresh', force: true }));
    },
  );

  await t.test(
    '[BAK18] a target that cannot be read is an error only if nothing was found',
    async () => {
      await rename(at('scratch'), at('unmounted'));
      const { ids, errors, warnings } = await listed({ ...of, name: '' });
      assert.deepEqual([ids, errors], [found.ids, []]);
      assert.match(warnings.join(), /cannot read backup target scratch/);
      assert.match(
        (await listed({ ...of, name: 'logs' })).errors.join(),
        /cannot read backup target scratch/,
      );
    },
  );

  await t.test('[BAK23] a damaged snapshot is reported, and another can be restored', async () => {
    await writeFile(at('vault', access.path, 'snapshots', 'a'.repeat(64)), 'x'.repeat(200));
    const { ids, errors, warnings } = await listed({ ...of, target: 'vault' });
    assert.deepEqual([ids, errors], [found.ids, []]);
    assert.match(warnings.join(), /may be the newest, is unreadable: .*aaaaaaaa/);
    assert.equal((await repository.sizes(id)).bytes, 'orders'.length);

    await rename(at('vault', access.path), at('cluster'));
    const source = { location: root.path, password: access.password, credentials: {} };
    await assert.rejects(
      fetchClusterBackup({ ...source, id: undefined }, at('out')),
      new RegExp(`is unreadable: .* --id: ${id}`),
    );
    await fetchClusterBackup({ ...source, id }, at('out'));
    assert.deepEqual(await readdir(at('out')), ['file']);
  });
});

test(
  '[BAK70] [BAK71] a rebuilt cluster tells its backups from those of its original and of an unrelated cluster',
  needsRestic,
  async (t) => {
    await using root = await mkdtempDisposable(join(tmpdir(), 'skein-catalog-'));
    const { signal } = t;
    const location = root.path;
    await mkdir(join(location, 'volumes/data-r'), { recursive: true });
    await writeFile(join(location, 'skein-target-id'), 't');
    const target = StoredBackupTarget.create({ target: { name: 'vault', id: 't', location } });
    const [old, rebuilt] = [benchTerm(), benchTerm()];
    const staging = { ...benchTerm(), clusterId: 'staging', claimFiles: claimFilesOf('staging') };
    for (const { store } of [old, rebuilt, staging])
      await store.update((tx) => putTarget(tx, { ...target, secretId: 's' }));
    await rebuilt.store.update((tx) => holdBackups(tx, 'hold'));
    await resume(rebuilt, signal);
    await assert.rejects(requireWriter(old, 'vault', signal), /another copy of this cluster/);
    await requireWriter(staging, 'vault', signal);

    const snapshots = [
      { id: 'before', timeMs: 0, tags: [] },
      {
        id: 'rebuilt',
        timeMs: Date.now(),
        tags: rebuilt.store.view((view) => writerTags(view, 'cluster')),
      },
      { id: 'late', timeMs: Date.now() + 1000, tags: [] },
    ].map((each) => ({ ...each, host: 'cluster', isIncomplete: false }));
    t.mock.method(Repository.prototype, 'snapshots', async () => snapshots);
    const of = { name: 'data', recordId: 'r', target: '', stack: '' };
    const { backups } = await listBackups(rebuilt, of, signal);
    assert.deepEqual(
      backups.map((each) => each.isOfOtherCluster),
      [false, false, true],
    );
    assert.equal(defaultPoint(restorePoints(backups), ['data'])?.id, 'rebuilt');
    const ofStaging = await listBackups(staging, { ...of, recordId: '' }, signal);
    assert.deepEqual(
      ofStaging.backups.map((each) => each.isOfOtherCluster),
      [true, true, true],
    );

    const restore = t.mock.method(Repository.prototype, 'restore', async () => true);
    for (const id of [undefined, 'late'])
      await fetchClusterBackup({ location, password: '', credentials: {}, id }, location);
    assert.deepEqual(
      restore.mock.calls.map((call) => call.arguments[0]),
      ['rebuilt', 'late'],
    );
  },
);

test(
  '[BAK81] a state that the cluster has no record of saving is kept, and is not passed over',
  needsRestic,
  async (t) => {
    useCheapResticKeys(t);
    useCheapStateKeys(t);
    await using root = await mkdtempDisposable(join(tmpdir(), 'skein-catalog-'));
    const { signal } = t;
    const location = join(root.path, 'vault');
    const [lost, rewound] = [benchTerm(), benchTerm()];
    const request = CreateBackupTargetRequest.create({ name: 'vault', location, passphrase: 'p' });
    await createTarget(lost, request, signal);
    const target = lost.store.view((view) => existingTarget(view, 'vault'));
    await rewound.store.update((tx) => putTarget(tx, target));
    // The real retention, but with room for only one state.
    const repository = localRepository(clusterAccess(target), signal);
    const forget = repository.forget.bind(repository);
    const keep = VolumeRetention.create({ last: 1 });
    t.mock.method(Repository.prototype, 'forget', (host: string, _: unknown, tags: string[]) =>
      forget(host, keep, tags),
    );
    const backup = VolumeBackupSettings.create({ to: 'vault' });
    const member = { id: 'r', record: VolumeRecord.create({ name: 'data' }), backup };
    const save = async (term: typeof lost) =>
      assert.equal(await new ClusterState(term).save([member], 'always', signal), undefined);
    const ids = async () => (await repository.snapshots()).map(({ id }) => id);
    const restore = t.mock.method(Repository.prototype, 'restore', async () => true);
    const fetch = () =>
      fetchClusterBackup({ location, password: 'p', credentials: {}, id: undefined }, root.path);

    await save(lost);
    await save(rewound);
    const [newer, older] = await ids();
    await assert.rejects(fetch(), new RegExp(`saved ${older} .* no record of saving ${newer} `));
    const [problem] = rewound.store.view(unknownBackupProblems);
    assert.match(problem?.reason ?? '', new RegExp(`cluster restore --id ${newer}.*backup resume`));

    assert.equal((await resume(rewound, signal)).hadUnknownBackups, true);
    await save(rewound);
    await fetch();
    assert.deepEqual(await ids(), [newer, restore.mock.calls[0]?.arguments[0]]);
    assert.deepEqual(rewound.store.view(unknownBackupProblems), []);
  },
);
