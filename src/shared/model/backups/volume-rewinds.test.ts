import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  VolumeOperation,
  VolumeOperationKind,
  VolumeRecord,
} from '../../wire/gen/volume_records.ts';
import { timestampOf } from '../time.ts';
import { lacksWritesAt, rewindsAfter } from './volume-rewinds.ts';

const { RESTORE, FAILOVER } = VolumeOperationKind;

function after(
  record: VolumeRecord,
  nowMs: number,
  dataMs: number,
  init: Partial<VolumeOperation> = {},
) {
  const operation = VolumeOperation.create({ kind: RESTORE, dataAt: timestampOf(dataMs), ...init });
  return {
    ...record,
    epoch: record.epoch + 1,
    rewinds: rewindsAfter({ ...record, operation }, nowMs),
  };
}

const lacking = (record: VolumeRecord): number[] =>
  [5, 15, 25, 35, 45, 55].filter((timeMs) => lacksWritesAt(record, timeMs));

const first = VolumeRecord.create({
  epoch: 1,
  setAside: [{ directory: 'old', epoch: 1, at: timestampOf(31) }],
  standbys: [
    { directory: 'copy', position: { epoch: 1, earliest: timestampOf(28), isCopy: true } },
    { directory: 'unstamped', epoch: 1, capturedAt: timestampOf(1) },
  ],
});
const restored = after(first, 30, 10);

test('[BAK52] restored data lacks what was written after its backup, and what that backup lacked', () => {
  assert.deepEqual(lacking(first), []);
  assert.deepEqual(lacking(restored), [15, 25]);
  assert.deepEqual(lacking(after(restored, 50, 40)), [15, 25, 45]);
  assert.deepEqual(lacking(after(restored, 50, 20)), [25, 35, 45]);
});

test('[BAK52] a revert, or a failover to an older copy, undoes the restore', () => {
  const revert = { kind: FAILOVER, isRevert: true, sourceDirectory: 'old' };
  assert.deepEqual(lacking(after(restored, 50, 31, revert)), [35, 45]);
  assert.deepEqual(
    lacking(after(restored, 40, 28, { kind: FAILOVER, sourceDirectory: 'copy' })),
    [35],
  );
});

test("[VMOV120] a failover's rewind ignores the time on the copy's node", () => {
  for (const sourceDirectory of ['copy', 'unstamped'])
    assert.deepEqual(lacking(after(restored, 40, 1, { kind: FAILOVER, sourceDirectory })), [35]);
});
