import assert from 'node:assert/strict';
import { test } from 'node:test';
import { AnonymousMount, AutomaticFailover, VolumeRecord } from '../../wire/gen/volume_records.ts';
import { NamedVolume } from '../../wire/gen/volumes.ts';
import type { Init } from '../../wire/runtime.ts';
import { failoverReport } from './failover-mismatch.ts';
import { timestampOf } from '../time.ts';

const failedOver = AutomaticFailover.create({ dataAt: timestampOf(5000), at: timestampOf(9000) });
const MOUNT = AnonymousMount.create({
  volume: 'a'.repeat(64),
  service: 'shop_db',
  target: '/extra',
});

function report(db: Init<VolumeRecord>, hasBackups = true): string {
  const media = VolumeRecord.create({ name: 'media', stack: 'shop', failedOver });
  const all = [media, VolumeRecord.create({ name: 'db', stack: 'shop', ...db })].map((record) =>
    NamedVolume.create({
      id: record.name,
      name: record.name,
      usedBy: [record.name],
      record,
      ...(hasBackups && { backupAt: timestampOf(1000) }),
    }),
  );
  return failoverReport(media, failedOver, all, [MOUNT]);
}

test('[BAK57] a failover names the volumes that are ahead, and the ways to data that matches', () => {
  assert.match(
    report({}),
    /leaves db of stack shop ahead.*volume ls --all.*before the failover.*restore media db --id ID"$/,
  );
  assert.match(report({ failedOver: { ...failedOver, dataAt: timestampOf(6000) } }), /leaves db/);
  assert.doesNotMatch(report({}, false), /backup restore/);
});

test('[BAK57] [ANON17] an anonymous volume is named by service and path, except in a command', () => {
  assert.match(
    report({ name: MOUNT.volume }),
    /leaves shop_db:\/extra of .*restore media a{64} --id/,
  );
});

test('[BAK57] a volume that went back too, or has no data of the stack, is not ahead', () => {
  const rewinds = [{ at: timestampOf(20_000), to: timestampOf(1000) }];
  for (const db of [{ failedOver }, { rewinds }, { stack: 'blog' }, { hasOnlySentFiles: true }])
    assert.doesNotMatch(report(db), /ahead/);
});
