import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  VolumeBackupSettings,
  VolumeRecord,
} from '../../../../../shared/wire/gen/volume_records.ts';
import { captureGroups, type Member } from './groups.ts';

const member = (source: string, slot: number): Member => ({
  record: VolumeRecord.create({ source, users: [{ service: 'web', slot }] }),
  backup: VolumeBackupSettings.create(),
});

test('[BAK11] volumes that replicas share are captured together, and those of two slots are not', () => {
  assert.equal(captureGroups([member('files', 1), member('index', 2)]).length, 1);
  assert.equal(
    captureGroups([member('q{{.Task.Slot}}', 1), member('q{{.Task.Slot}}', 2)]).length,
    2,
  );
});
