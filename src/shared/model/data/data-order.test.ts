import assert from 'node:assert/strict';
import { test } from 'node:test';
import { VolumeBackup } from '../../wire/gen/backups.ts';
import {
  CopyStamp,
  DataPosition,
  SetAsideData,
  SetAsideDataReason,
  VolumeStandby,
} from '../../wire/gen/volume_records.ts';
import { timestampOf } from '../time.ts';
import {
  orderOf,
  positionOfBackup,
  positionOfCopy,
  positionOfSetAside,
  positionOfStamp,
} from './data-order.ts';

const between = (fromMs: number, toMs: number) => ({
  earliest: timestampOf(fromMs),
  latest: timestampOf(toMs),
});
const backup = (atMs: number, isUnknown = false) =>
  positionOfBackup(VolumeBackup.create({ point: between(atMs, atMs), isUnknown }));
const source = (epoch: number) =>
  positionOfSetAside(
    SetAsideData.create({ reason: SetAsideDataReason.MOVED, epoch, at: timestampOf(99) }),
  );
const stamped = (atMs: number) =>
  positionOfStamp(CopyStamp.create({ epoch: 1, startedAt: timestampOf(atMs) }));

test('[VMOV120] a copy and a backup have an order only if their times do not overlap', () => {
  const copy = DataPosition.create({ epoch: 1, ...between(10, 20), isCopy: true });
  assert.deepEqual(
    [5, 15, 25].map((atMs) => orderOf(backup(atMs), copy)),
    ['older', 'unknown', 'newer'],
  );
  assert.equal(orderOf(stamped(15), copy), 'newer');
});

test('[VMOV120] only its epoch orders a copy of an older version', () => {
  const copy = positionOfCopy(VolumeStandby.create({ epoch: 2, capturedAt: timestampOf(10) }));
  assert.equal(orderOf(copy, source(1)), 'newer');
  assert.equal(orderOf(copy, source(3)), 'older');
  assert.equal(orderOf(copy, backup(99)), 'unknown');
  assert.equal(orderOf(copy, copy), 'unknown');
});

test('[VMOV120] displaced data is newer than each copy of its epoch, whatever their times', () => {
  for (const copy of [stamped(10), stamped(1000)]) {
    assert.equal(orderOf(copy, source(1)), 'older');
    assert.equal(orderOf(source(1), copy), 'newer');
  }
});

test('[VMOV120] data of a lost history is compared only with other data of it', () => {
  const copy = { ...stamped(10), isOfLostHistory: true };
  assert.equal(orderOf(copy, backup(5, true)), 'newer');
  assert.equal(orderOf(copy, backup(15, true)), 'unknown');
  assert.equal(orderOf(copy, backup(5)), 'unknown');
});
