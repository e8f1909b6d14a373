import assert from 'node:assert/strict';
import { test } from 'node:test';
import { backupJobId } from '../../../shared/model/backups/backups.ts';
import { bytesText } from '../../../shared/model/data/volume-moves.ts';
import { VolumeJobStatus } from '../../../shared/wire/gen/volume_jobs.ts';
import { NamedVolume } from '../../../shared/wire/gen/volumes.ts';
import { openMemoryStore } from '../../cluster/store/testing/memory-log.ts';
import { realEnv } from '../../env.ts';
import { progressIn } from './listing.ts';
import { NO_REPORTS } from './moves/job-board.ts';

test('[BAK146] each volume is listed with its own bytes', () => {
  const volumes = { cache: { bytes: 5, totalBytes: 5 }, db: { bytes: 10, totalBytes: 900 } };
  const statusOf = (nodeId: string, id: string) => {
    const ofBackup = id === backupJobId('saved') ? { bytes: 1, totalBytes: 2 } : undefined;
    const progress = nodeId === 'sender' ? { bytes: 10, totalBytes: 900, volumes } : ofBackup;
    return { ...VolumeJobStatus.create({ id, progress }), sinceMs: 0 };
  };
  const { store } = openMemoryStore(realEnv);
  const progressOf = store.view((view) => progressIn(view, { ...NO_REPORTS, statusOf }));
  const moving = { operation: { source: { nodeId: 'sender' } } };
  const records = { cache: moving, db: moving, later: moving, saved: {}, idle: {} };
  assert.deepEqual(
    Object.entries(records)
      .map(([id, record]) => progressOf(NamedVolume.create({ id, record })))
      .map((progress) => progress && bytesText(progress)),
    ['5B of 5B', '10B of 900B', '0B', '1B of 2B', undefined],
  );
});
