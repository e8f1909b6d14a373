/** `backup create` and `backup restore` when the leader is lost before it answers. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { timestampOf } from '../../../shared/model/time.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import { CreateBackupResponse, ListBackupsResponse } from '../../../shared/wire/gen/backups.ts';
import { VolumeOperationKind, type VolumeRecord } from '../../../shared/wire/gen/volume_records.ts';
import { ListNamedVolumesResponse } from '../../../shared/wire/gen/volumes.ts';
import type { Init } from '../../../shared/wire/runtime.ts';
import { FakeTerminal, openControlSocket } from '../../cli/testing/control-socket.ts';
import { implement } from '../../cluster/rpc/service.ts';
import { run, useCluster } from '../testing/typed.ts';

useCluster();

const backup = { id: 'b1', name: 'db', recordId: 'db', createdAt: timestampOf(1000) };

const restoredBy = (operationId: string, error = ''): Init<VolumeRecord> => ({
  outcome: { operationId, kind: VolumeOperationKind.RESTORE, error },
  rewinds: [{ to: backup.createdAt }],
});

/** Returns the number of requests. @param stored the record after the first, whose answer is lost */
async function requests(
  command: 'backup:create' | 'backup:restore',
  flags: string,
  stored = restoredBy('earlier'),
): Promise<number> {
  let record = restoredBy('earlier');
  let count = 0;
  const answer = <T>(response: T): T => {
    count += 1;
    record = count === 1 ? stored : restoredBy('second');
    if (count === 1) throw new RpcError(Code.UNAVAILABLE, 'the leader has changed');
    return response;
  };
  const backups = implement('Backups', {
    ListBackups: () => ListBackupsResponse.create({ backups: [backup] }),
    CreateBackup: () => answer(CreateBackupResponse.create({ backups: [{ backup }] })),
    Restore: () => answer({ started: [{ recordId: 'db', operationId: 'second' }] }),
  });
  const volumes = implement('Volumes', {
    ListNamedVolumes: () =>
      ListNamedVolumesResponse.create({ volumes: [{ id: 'db', name: 'db', record }] }),
  });
  await using own = await openControlSocket({ hasVolumes: false, services: [backups, volumes] });
  await run(command, [flags, 'db'], new FakeTerminal(), own);
  return count;
}

test('[BAK61] the next leader is asked for the backup', async () => {
  assert.equal(await requests('backup:create', '-q'), 2);
});

test('[BAK61] a restore is sent again only if it was not stored', async () => {
  assert.equal(await requests('backup:restore', '-y'), 2);
  assert.equal(await requests('backup:restore', '-y', restoredBy('first')), 1);
  const running = { operation: { id: 'first', snapshot: { id: backup.id } } };
  assert.equal(await requests('backup:restore', '-dy', running), 1);
  await assert.rejects(requests('backup:restore', '-y', restoredBy('first', 'no room')), /no room/);
});

test("[BAK61] a restore whose response was lost with the leader does not take another user's restore for its own", async () => {
  for (const other of [
    { operation: { id: 'other', snapshot: { id: 'b2' } } },
    { ...restoredBy('other'), rewinds: [{ to: timestampOf(2000) }] },
  ])
    await assert.rejects(requests('backup:restore', '-y', other), /cannot tell.*skein volume ls/);
});
