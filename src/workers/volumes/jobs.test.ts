import assert from 'node:assert/strict';
import { test } from 'node:test';
import { VolumeJob, type VolumeJobStatus } from '../../shared/wire/gen/volume_jobs.ts';
import { Jobs } from './jobs.ts';

test("[BAK146] a node reports each volume's bytes of the current pass, and those of a backup", async () => {
  let statuses: readonly VolumeJobStatus[] = [];
  const jobs = new Jobs({
    run: ({ onProgress }) => {
      onProgress({ pass: 1, bytes: 7, totalBytes: 7 }, 'files');
      onProgress({ pass: 2, bytes: 5, totalBytes: 5 }, 'cache');
      onProgress({ pass: 2, bytes: 10, totalBytes: 900 }, 'db');
      return Promise.resolve({});
    },
    onStatuses: (reported) => (statuses = reported),
    log: () => undefined,
  });
  jobs.set([VolumeJob.create({ id: 'move' })]);
  jobs.show('backup', { bytes: 1, totalBytes: 2 });
  assert.deepEqual(
    { ...statuses[0]?.progress?.volumes },
    { cache: { bytes: 5, totalBytes: 5 }, db: { bytes: 10, totalBytes: 900 } },
  );
  assert.equal(statuses[1]?.progress?.totalBytes, 2);
  jobs.show('backup', undefined);
  assert.equal(statuses.length, 1);
  await jobs.close();
});
