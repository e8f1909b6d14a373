import assert from 'node:assert/strict';
import { test } from 'node:test';
import { VolumeBackup } from '../../../shared/wire/gen/backups.ts';
import { NamedVolume } from '../../../shared/wire/gen/volumes.ts';
import { hookWarnings } from './plan.ts';

const volumeOf = (name: string, service: string, afterRestore: string[] = []): NamedVolume =>
  NamedVolume.create({ id: name, name, usedBy: [service], settings: { backup: { afterRestore } } });
const [dump, live] = [volumeOf('dump', 'db', ['psql']), volumeOf('live', 'db')];

const warnings = (...restored: readonly NamedVolume[]): string =>
  hookWarnings(
    restored.map((volume) => ({ volume, name: volume.name, backup: VolumeBackup.create() })),
    [dump, live, volumeOf('uploads', 'web')],
  ).join();

test('a restore warns that its hook can change volumes that are not set aside', () => {
  assert.match(warnings(dump), /changes in live is not set aside/);
  assert.deepEqual([warnings(dump, live), warnings(live)], ['', '']);
});
