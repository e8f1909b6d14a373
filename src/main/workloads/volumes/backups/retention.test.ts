import assert from 'node:assert/strict';
import { test } from 'node:test';
import { timestampOf } from '../../../../shared/model/time.ts';
import { StoredRelease } from '../../../../shared/wire/gen/releases.ts';
import { DrillScratch, StoredBackupTarget } from '../../../../shared/wire/gen/backups.ts';
import {
  VolumeBackupSettings,
  VolumeOperation,
  VolumeOperationKind,
  VolumeRecord,
  VolumeRecordState,
  VolumeSettings,
} from '../../../../shared/wire/gen/volume_records.ts';
import { Bench } from '../../../orchestration/control/testing/bench.ts';
import type { Write } from '../../../cluster/store/controller.ts';
import { changeBackupState, changeDrillState } from '../backup-state.ts';
import { updatePolicy, volumeRecords } from '../stored.ts';
import { RELEASE, releaseKey } from '../../releases/stored.ts';
import { applyRetention } from './retention.ts';
import { putTarget } from './stored.ts';
import type { Term } from './term.ts';
import { benchTerm } from './testing/term.ts';

const idOf = (name: string): string => name.repeat(25);
const recordOf = (name: string): VolumeRecord =>
  VolumeRecord.create({ name, source: name, stack: 'shop', state: VolumeRecordState.BOUND });

/** What a backup of volume `a`, which keeps one, removes. A point lists its volumes, with `-` after one that failed. */
async function removed(
  other: 'off' | 'removed' | 'elsewhere',
  points: readonly string[],
  moreTags: readonly string[] = [],
  prepare?: Write,
): Promise<string[]> {
  const bench = new Bench();
  await bench.write((tx) => {
    const target = { name: 'vault', location: '/vault', id: 't' };
    putTarget(tx, { ...StoredBackupTarget.create({ target, passphrase: 'p' }), secretId: 's' });
    for (const name of ['a', 'b']) {
      volumeRecords.create(tx, idOf(name), recordOf(name));
      changeBackupState(tx, { id: idOf(name), value: recordOf(name) }, () => ({
        targetIds: ['t'],
      }));
    }
    const release = { stack: 'shop', number: 1, jobs: ['migrate'], time: timestampOf(2) };
    RELEASE.put(tx, () => 'release', StoredRelease.create({ release }), releaseKey(release));
    if (other === 'removed') volumeRecords.remove(tx, idOf('b'));
    const settings = VolumeSettings.create({ backup: { to: 'safe' } });
    if (other === 'elsewhere') updatePolicy(tx, 'b', { settings }, () => 'policy');
  });
  if (prepare !== undefined) await bench.write(prepare);
  const snapshotsOf = (name: string) =>
    points.flatMap((text, timeMs) => {
      const words = text.split(' ');
      const parts = words.map((word) => `part=${word.charAt(0)}-${idOf(word.charAt(0))}`);
      const tags = [`pause=${timeMs}`, ...parts, ...moreTags];
      return words.includes(name)
        ? [{ id: `${name}${timeMs}`, timeMs, host: '', tags, isIncomplete: false }]
        : [];
    });
  const result: string[] = [];
  const open: Term['open'] = async (access) => ({
    snapshots: async () => snapshotsOf(JSON.stringify(access).includes(idOf('a')) ? 'a' : 'b'),
    remove: async (...ids) => void result.push(...ids),
  });
  const backup = VolumeBackupSettings.create({ to: 'vault', keep: { last: 1 } });
  await applyRetention(
    { ...benchTerm(bench), open },
    [{ id: idOf('a'), record: recordOf('a'), backup }],
    new AbortController().signal,
  );
  return result;
}

test('[BAK39] a volume whose backups were turned off keeps those that it has', async () => {
  const earlier = Array.from({ length: 30 }, () => 'b');
  assert.deepEqual(await removed('off', [...earlier, 'a', 'a']), ['a30']);
});

test('[BAK37] the last complete point stays when a failing volume is removed or gets another target', async () => {
  for (const other of ['removed', 'elsewhere'] as const)
    assert.deepEqual(await removed(other, ['a b', 'a b-', 'a b-']), ['a1']);
});

test('[BAK34] [BAK39] a point stays whole while a volume that has left keeps its part', async () => {
  for (const other of ['removed', 'elsewhere'] as const)
    assert.deepEqual(await removed(other, ['a b', 'a b', 'a', 'a']), ['a2']);
});

test("[BAK75] [BAK39] a deployer's points are found by their tag, and its stack's migration by its release", async () => {
  const tags = ['deployer=true', 'stack=shop'];
  const points = Array.from({ length: 8 }, () => 'a');
  assert.deepEqual(await removed('off', points, tags), ['a0', 'a2']);
  const shared = points.map(() => 'a b');
  assert.deepEqual(await removed('off', shared, tags), []);
});

test('[BAK84] a point stays while a restore or a drill is reading one of its backups', async () => {
  const points = ['a', 'a', 'a'];
  const snapshot = { id: 'a0', recordId: idOf('a'), name: 'a', target: 'vault' };
  const operation = VolumeOperation.create({ kind: VolumeOperationKind.RESTORE, snapshot });
  const scratch = DrillScratch.create({ snapshots: [snapshot] });
  const readers: readonly Write[] = [
    (tx) => volumeRecords.create(tx, idOf('c'), VolumeRecord.create({ name: 'c', operation })),
    (tx) => changeDrillState(tx, idOf('a'), () => ({ scratch })),
  ];
  assert.deepEqual(await removed('off', points), ['a0', 'a1']);
  for (const reader of readers) assert.deepEqual(await removed('off', points, [], reader), ['a1']);
});
