/** How often the saves of the cluster's state run restic. The runs are simulated, on a real directory. */
import assert from 'node:assert/strict';
import { mkdir, mkdtempDisposable, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { needsRestic } from '../../../../../test/support/backup-programs.ts';
import { until } from '../../../../../test/support/until.ts';
import { useCheapStateKeys } from '../../../../../test/support/cheap-keys.ts';
import {
  type BackupOptions,
  Repository,
  type Snapshot,
} from '../../../../shared/restic/repository.ts';
import { StoredBackupTarget, UnknownBackups } from '../../../../shared/wire/gen/backups.ts';
import { VolumeBackupSettings, VolumeRecord } from '../../../../shared/wire/gen/volume_records.ts';
import { ClusterState } from './cluster-state.ts';
import { UNKNOWN_TAG } from './core/claims.ts';
import { writerTags } from './hold.ts';
import { putTarget } from './stored.ts';
import { benchTerm } from './testing/term.ts';
import { unknownBackups } from './unknown.ts';

test("a leader's saves of its state", needsRestic, async (t) => {
  useCheapStateKeys(t);
  await using root = await mkdtempDisposable(join(tmpdir(), 'skein-state-'));
  const location = root.path;
  await mkdir(join(location, 'cluster/snapshots'), { recursive: true });
  await writeFile(join(location, 'skein-target-id'), 't');
  const term = benchTerm();
  const target = StoredBackupTarget.create({ target: { name: 'vault', id: 't', location } });
  await term.store.update((tx) => putTarget(tx, { ...target, passphrase: 'p', secretId: 's' }));

  const snapshots: Snapshot[] = [];
  async function add(tags: readonly string[]): Promise<string> {
    const id = String(snapshots.length).padStart(8, '0');
    snapshots.push({ id, timeMs: Date.now(), host: 'cluster', tags, isIncomplete: false });
    await writeFile(join(location, 'cluster/snapshots', id.padEnd(64, 'f')), '');
    return id;
  }
  const runs: string[] = [];
  const { prototype } = Repository;
  t.mock.method(prototype, 'snapshots', async () => (runs.push('list'), [...snapshots]));
  t.mock.method(prototype, 'backup', async ({ tags = [] }: BackupOptions) => {
    runs.push('backup');
    return { id: await add(tags), bytes: 1, addedBytes: 1 };
  });
  let isRefused = false;
  for (const name of ['forget', 'check', 'prune'] as const)
    t.mock.method(prototype, name, async () => {
      runs.push(name);
      if (isRefused) throw new Error('refused');
    });

  const state = new ClusterState(term);
  const backup = VolumeBackupSettings.create({ to: 'vault' });
  const member = { id: 'r', record: VolumeRecord.create({ name: 'data' }), backup };
  async function save(when: 'always' | 'if changed' = 'always', options = {}): Promise<string> {
    assert.equal(await state.save([member], when, t.signal, options), undefined);
    return runs.splice(0).join(' ');
  }

  await t.test('[BAK88] most saves take one run of restic', async () => {
    assert.equal(await save(), 'list backup forget');
    assert.equal(await save(), 'backup forget check prune');
    assert.equal(await save(), 'backup');
    assert.equal(await save('if changed'), 'list');
  });

  await t.test('[BAK88] [BAK81] the state of a clone is found before the next save', async () => {
    const id = await add([
      ...term.store.view((view) => writerTags(view, 'cluster')),
      'start=9-a-b',
    ]);
    assert.equal(await save(), 'list backup');
    assert.ok(snapshots.at(-1)?.tags.includes(UNKNOWN_TAG + id));
    assert.equal(await save(), 'backup');
    assert.ok(snapshots.at(-1)?.tags.includes(UNKNOWN_TAG + id));
  });

  await t.test("[BAK89] what the volumes' retention finds is saved too", async () => {
    assert.equal(await save('always', { retention: Promise.resolve() }), 'backup');
    const found = UnknownBackups.create({ name: 'data' });
    const retention = until('the state is saved', 60_000, () => runs.length > 0).then(() =>
      term.store.update((tx) => unknownBackups.create(tx, 'found', found)),
    );
    assert.equal(await save('always', { retention }), 'backup backup');
  });

  await t.test('[BAK88] every tenth save removes old states, and retries a failure', async () => {
    isRefused = true;
    const saves = [];
    for (let count = 0; count < 5; count += 1) saves.push(await save());
    assert.deepEqual(saves, ['backup', 'backup', 'backup', 'backup forget', 'backup forget']);
  });
});
