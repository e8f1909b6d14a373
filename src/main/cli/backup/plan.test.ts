import assert from 'node:assert/strict';
import { test } from 'node:test';
import { VolumeBackup } from '../../../shared/wire/gen/backups.ts';
import { NamedVolume } from '../../../shared/wire/gen/volumes.ts';
import { halfLoadedWarnings, hookWarnings } from './plan.ts';
import { Service } from '../../../shared/wire/gen/objects.ts';

const volumeOf = (name: string, service: string, afterRestore: string[] = []): NamedVolume =>
  NamedVolume.create({
    id: name,
    name,
    usedBy: [service],
    record: { name, users: [{ service, slot: 1 }] },
    settings: { backup: { afterRestore } },
  });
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

test('a restore that does not stop the stack names the services that run during its hook', () => {
  const labels = { 'com.docker.stack.namespace': 'shop' };
  const services = ['db', 'web', 'api'].map((name) =>
    Service.create({ spec: { annotations: { name, labels } } }),
  );
  const textOf = (...restored: readonly NamedVolume[]): string =>
    halfLoadedWarnings(
      restored.map((volume) => ({ volume, name: volume.name, backup: VolumeBackup.create() })),
      services,
    ).join();
  assert.match(textOf(dump), /half-loaded data: web, api\./);
  assert.equal(textOf(dump, live), textOf(dump));
  assert.deepEqual([textOf(live), textOf(dump, volumeOf('uploads', 'web'))], ['', '']);
});
