/** What the leader reports when files disappear from a target, with real restic. */
import assert from 'node:assert/strict';
import { mkdtempDisposable, readdir, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { needsRestic } from '../../../../../test/support/backup-programs.ts';
import { useCheapResticKeys, useCheapStateKeys } from '../../../../../test/support/cheap-keys.ts';
import { CreateBackupTargetRequest } from '../../../../shared/wire/gen/backups.ts';
import {
  VolumeBackupSettings,
  VolumePolicy,
  VolumeRecord,
} from '../../../../shared/wire/gen/volume_records.ts';
import { Bench } from '../../../orchestration/control/testing/bench.ts';
import { backupHealthOf } from '../backup-state.ts';
import { volumePolicies, volumeRecords } from '../stored.ts';
import { localRepository } from './local-restic.ts';
import { existingTarget, volumeAccess } from './stored.ts';
import { benchTerm } from './testing/term.ts';
import { checkBackups } from './catalog.ts';
import { ClusterState } from './cluster-state.ts';
import { createTarget } from './targets.ts';
import { changeState } from './volume-backup.ts';

test('a target that loses files', needsRestic, async (t) => {
  useCheapResticKeys(t);
  useCheapStateKeys(t);
  await using root = await mkdtempDisposable(join(tmpdir(), 'skein-lost-'));
  const at = (...path: readonly string[]): string => join(root.path, ...path);
  const { signal } = t;
  const bench = new Bench();
  const term = benchTerm(bench);
  const request = { name: 'vault', location: root.path, passphrase: 'p' };
  const { target } = await createTarget(term, CreateBackupTargetRequest.create(request), signal);
  const record = VolumeRecord.create({ name: 'data' });
  const member = { id: 'r', record, backup: VolumeBackupSettings.create({ to: 'vault' }) };
  await bench.write((tx) => {
    volumeRecords.create(tx, 'r', record);
    const settings = { backup: member.backup };
    volumePolicies.create(tx, 'policy', VolumePolicy.create({ name: 'data', settings }));
    changeState(tx, member, () => ({ targetIds: [target.id] }));
  });
  const failure = (): string =>
    term.store.view((view) => {
      const volume = volumeRecords.get(view, 'r') ?? assert.fail();
      return backupHealthOf(view, volume)?.failure?.error ?? '';
    });

  await t.test('[BAK9] damage is a failure until all data is verified', async () => {
    const of = { name: 'data', recordId: 'r', target: '', stack: '' };
    const stored = term.store.view((view) => existingTarget(view, 'vault'));
    const access = volumeAccess(stored, of);
    const repository = localRepository(access, signal);
    await repository.init();
    await writeFile(at('file'), 'orders');
    await repository.backup({ directory: root.path, paths: ['file'], host: 'h' });
    await rename(at(access.path, 'index'), at('index'));
    await checkBackups(term, { of, readAll: true }, signal);
    assert.match(failure(), /backups of volume data are damaged/);
    await rename(at('index'), at(access.path, 'index'));
    await checkBackups(term, { of, readAll: true }, signal);
    assert.equal(failure(), '');
  });

  await t.test('[BAK14] deleted state is written again, or is a failure', async () => {
    const state = new ClusterState(term);
    assert.equal(await state.save([member], 'if changed', signal), undefined);
    const [first = ''] = await readdir(at('cluster/snapshots'));
    await rm(at('cluster/snapshots', first));
    assert.equal(await state.save([member], 'if changed', signal), undefined);
    assert.equal((await readdir(at('cluster/snapshots'))).length, 1);
    await rm(at('cluster'), { recursive: true });
    await state.save([member], 'if changed', signal);
    assert.match(failure(), /its repository was deleted/);
  });
});
