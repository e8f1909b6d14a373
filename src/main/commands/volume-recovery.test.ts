/** `backup restore` for the volumes of one task, `volume confirm` and `volume revert`. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { incompleteBackupText } from '../../shared/model/backups/backups.ts';
import { timestampOf } from '../../shared/model/time.ts';
import { missingVolumeText, unusablePoolText } from '../../shared/model/data/volume-guard.ts';
import {
  ListBackupsResponse,
  type VolumeBackup,
  VolumeBackupState,
} from '../../shared/wire/gen/backups.ts';
import { Node, Task } from '../../shared/wire/gen/objects.ts';
import { NodeStatusState, TaskState } from '../../shared/wire/gen/types.ts';
import {
  SetAsideDataReason,
  VolumeMode,
  VolumeOperationKind,
  VolumeRecord,
  VolumeRecordState,
} from '../../shared/wire/gen/volume_records.ts';
import { ListNamedVolumesResponse } from '../../shared/wire/gen/volumes.ts';
import type { Init } from '../../shared/wire/runtime.ts';
import {
  type ControlSocket,
  FakeTerminal,
  openControlSocket,
} from '../cli/testing/control-socket.ts';
import { partialBackupWarnings } from '../cli/backup/plan-volumes.ts';
import { withCluster } from '../cli/connection.ts';
import { strandedData } from '../cli/hosts/retire-plan.ts';
import { implement } from '../cluster/rpc/service.ts';
import { backupStates } from '../workloads/volumes/backup-state.ts';
import { volumeRecords } from '../workloads/volumes/stored.ts';
import { fails, lines, ready, run, socket, useCluster } from './testing/typed.ts';

const UP = { nodeId: 'node1', hostname: 'm1' };
const DOWN = { nodeId: 'node2', hostname: 'w1' };
const OF_DB = { users: [{ service: 'db', slot: 1 }] };

type Records = Readonly<Record<string, Init<VolumeRecord> & { readonly rejection?: string }>>;

function addRecords({ store }: ControlSocket, records: Records): Promise<void> {
  return store.update((tx) => {
    for (const [name, { rejection, ...init }] of Object.entries(records)) {
      const usual = { mode: VolumeMode.FOLLOW, state: VolumeRecordState.BOUND, epoch: 1, home: UP };
      volumeRecords.create(
        tx,
        name,
        VolumeRecord.create({ ...usual, name, source: name, ...init }),
      );
      if (rejection === undefined) continue;
      const { nodeId } = init.home ?? UP;
      const status = { state: TaskState.REJECTED, err: rejection };
      tx.tasks.create(Task.create({ id: name, nodeId, status }));
    }
  });
}

const recordOf = (id: string): VolumeRecord =>
  socket.store.view((view) => volumeRecords.get(view, id)?.value) ?? assert.fail(id);

/** Volumes `data` and `wal` have backups of pauses 1 and 2. Returns the backups that are restored, and the error. */
async function restored(records: Records, ...argv: readonly string[]): Promise<string> {
  const ids: string[] = [];
  const backups = implement('Backups', {
    ListBackups: ({ name, recordId }) =>
      ListBackupsResponse.create({
        backups: (['data', 'wal'].includes(name) ? ['1', '2'] : []).map((pauseId) => {
          const createdAt = timestampOf(Number(pauseId) * 1000);
          return { id: name + pauseId, name, recordId, pauseId, createdAt };
        }),
      }),
    Restore: ({ restores }) => {
      ids.push(restores.map(({ backup }) => backup.id).join('+'));
      return { started: [] };
    },
  });
  const nodes = [
    Node.create({ id: UP.nodeId, status: ready }),
    Node.create({ id: DOWN.nodeId, status: { state: NodeStatusState.DOWN } }),
  ];
  await using own = await openControlSocket({ nodes, services: [backups] });
  await addRecords(own, records);
  const error = await run('backup:restore', ['-dy', ...argv], new FakeTerminal(), own).then(
    () => [],
    (cause: unknown) => [cause instanceof Error ? cause.message : String(cause)],
  );
  return [...ids, ...error].join(' ');
}

/** Restores backup `b1` and waits. The record changes to `later` once the command has seen the restore end. */
async function restoreUntil(
  later: Init<VolumeRecord>,
  backupError = '',
  listed: Init<VolumeBackup>[] = [{ id: 'b1' }],
  ...flags: string[]
): Promise<FakeTerminal> {
  const done = { name: 'data', home: UP, epoch: 2, outcome: { operationId: 'restore' } };
  const next: Init<VolumeRecord>[] = [];
  const backups = implement('Backups', {
    ListBackups: ({ name, recordId }) =>
      ListBackupsResponse.create({ backups: listed.map((each) => ({ ...each, name, recordId })) }),
    Restore: () => {
      next.push(done);
      return { started: [{ recordId: 'data', operationId: 'restore' }] };
    },
  });
  const volumes = implement('Volumes', {
    ListNamedVolumes: () => {
      const record = next.pop() ?? { ...done, ...later };
      return ListNamedVolumesResponse.create({
        volumes: [{ id: 'data', name: 'data', record, backupError }],
      });
    },
  });
  await using own = await openControlSocket({ hasVolumes: false, services: [backups, volumes] });
  return await run('backup:restore', ['-y', 'data', ...flags], new FakeTerminal(), own);
}

describe('commands for recovery', () => {
  useCluster();

  test('[VAPI31] a restore fails if its data is replaced during the wait, but not if it moves', async () => {
    const { MOVED, FAILOVER } = SetAsideDataReason;
    for (const later of [{}, { epoch: 3, setAside: [{ reason: MOVED, epoch: 2 }] }])
      assert.match((await restoreUntil(later)).stdout, /^Restored volume data/);
    for (const data of [
      { reason: FAILOVER, epoch: 2 },
      { reason: MOVED, epoch: 1 },
    ])
      await assert.rejects(
        restoreUntil({ epoch: 3, setAside: [data] }),
        /has replaced the data of volume data/,
      );
  });

  test('a restore warns about the incomplete snapshot of the last failed backup', async () => {
    assert.match(
      (await restoreUntil({}, incompleteBackupText('b1'))).stderr,
      /b1 of volume data lacks files/,
    );
    assert.match(
      (await restoreUntil({}, incompleteBackupText('b2'))).stderr,
      /^Volume data will go back to backup b1 of 1970.*\n$/,
    );
  });

  test('[BAK25] an incomplete backup is restored only if it is named or the only one, with a warning', async () => {
    const listed = [{ id: 'b1' }, { id: 'b2', isIncomplete: true }];
    assert.match((await restoreUntil({}, '', listed)).stdout, /from backup b1/);
    for (const { stderr } of [
      await restoreUntil({}, '', listed, '--id=b2'),
      await restoreUntil({}, '', listed, '--id=b2', '--as=other'),
      await restoreUntil({}, '', listed.slice(1)),
    ])
      assert.match(stderr, /b2 of volume \w+ lacks files/);
  });

  test('[VMOV48] ls and failover say that a copy is from before a restore or revert', async () => {
    const at = timestampOf(2000);
    const copy = {
      place: UP,
      directory: 'c',
      epoch: 1,
      capturedAt: timestampOf(1000),
      verified: true,
    };
    const lost = { home: DOWN, epoch: 2, standbys: [copy] };
    const outcome = { kind: VolumeOperationKind.RESTORE, at };
    await addRecords(socket, {
      data: { ...lost, outcome },
      reverted: { ...lost, setAside: [{ reason: SetAsideDataReason.REVERT, at, epoch: 1 }] },
      after: {
        home: DOWN,
        epoch: 3,
        setAside: [{ reason: SetAsideDataReason.REVERT, at, epoch: 1 }],
        standbys: [{ ...copy, epoch: 2 }],
      },
      copied: { ...lost, outcome, standbys: [{ ...copy, epoch: 2 }] },
      failed: { ...lost, outcome: { ...outcome, error: 'disk full' } },
      moved: { ...lost, outcome: { at } },
    });
    await fails(
      'volume:failover',
      ['data'],
      /undoes the restore of data at 1970-01-01T00:00:02Z.*restore data --id/,
    );
    await fails('volume:failover', ['reverted'], /undoes the revert of reverted/);
    const { stdout } = await run('volume:ls', []);
    assert.deepEqual(stdout.match(/^\w+(?= .*before the re)/gm), ['data', 'reverted']);
  });

  test('[VMOV59] a failover names a newer backup, and ls the newer data of the old node', async () => {
    const at = timestampOf(2000);
    const position = { earliest: at, latest: at, isCopy: true };
    const copy = { place: UP, directory: 'c', capturedAt: at };
    const lost = { home: DOWN, standbys: [{ ...copy, position }] };
    const former = { place: DOWN, directory: 'x-former', epoch: 1, replacedBy: at };
    const failedOver = (atMs: number) => ({
      epoch: 2,
      setAside: [{ ...former, writtenAt: timestampOf(atMs) }],
      failedOver: {
        at: timestampOf(Date.now()),
        dataAt: at,
        position,
        backupAt: timestampOf(atMs),
      },
    });
    await addRecords(socket, {
      data: lost,
      wal: lost,
      // Their node's clock says that they are older than the backup.
      later: { home: DOWN, standbys: [{ ...copy, position: { earliest: timestampOf(4000) } }] },
      unstamped: { home: DOWN, standbys: [copy] },
      ahead: failedOver(3000),
      behind: failedOver(1000),
    });
    await socket.store.update((tx) => {
      for (const [name, atMs] of Object.entries({
        data: 3000,
        wal: 1000,
        later: 3000,
        unstamped: 3000,
      })) {
        const state = VolumeBackupState.create({ recordId: name, name, lastAt: timestampOf(atMs) });
        backupStates.create(tx, `backup-${name}`, state);
      }
    });
    await fails('volume:failover', ['data'], /backup of data from 1970-01-01T00:00:03Z is newer/);
    for (const name of ['wal', 'later', 'unstamped'])
      assert.doesNotMatch((await run('volume:failover', ['--dry-run', name])).stdout, /backup of/);
    const { stderr } = await run('volume:ls', []);
    assert.deepEqual(stderr.match(/(?<=backup of |volume revert )[\w.-]+/g)?.toSorted(), [
      'ahead',
      'ahead.skein-x-former',
    ]);
  });

  test('[VMOV57] confirm asks before it declines an unknown copy, and keeps it', async () => {
    const copy = { place: UP, directory: 'c', reason: SetAsideDataReason.UNKNOWN_COPY };
    await addRecords(socket, { data: { setAside: [copy] } });
    assert.match((await run('volume:ls', ['--all'])).stdout, /set-aside +unknown-copy$/m);
    await fails('volume:confirm', ['data'], /even if another node has newer data.*--yes/);
    await lines('volume:confirm', '-y', 'data');
    assert.match((await run('volume:ls', ['--all'])).stdout, /set-aside +last-copy$/m);
  });

  test('[BAK20] the volumes of a task are restored in one request, and a part of them only by choice', async () => {
    const both = { data: OF_DB, wal: OF_DB, cache: OF_DB };
    assert.equal(await restored(both, 'data', 'wal'), 'data2+wal2');
    assert.equal(await restored(both, 'data', 'wal', '--id', 'wal1'), 'data1+wal1');
    assert.equal(await restored(both, 'data'), 'data2+wal2');
    assert.equal(await restored(both, 'wal', '--id', 'wal1'), 'wal1+data1');
    assert.equal(await restored(both, 'data', '--separately'), 'data2');
    assert.equal(await restored(both, 'data', '--as', 'drill'), 'data2');
    assert.match(
      await restored(both, 'data', 'wal', 'cache'),
      /^cannot restore volume cache: it has no backups/,
    );
    assert.equal(await restored({ data: OF_DB, cache: OF_DB, wal: {} }, 'data'), 'data2');
    assert.match(
      await restored({ data: {}, wal: {} }, 'data', 'wal', '--id', 'wal1'),
      /^cannot .* with --id/,
    );
  });

  test('[BAK20] --lost restores the lost volumes of a task together, or says what else that needs', async () => {
    const lost = { ...OF_DB, home: DOWN };
    assert.match(
      await restored({ data: lost, wal: lost, cache: lost }, '--lost'),
      /^data2\+wal2 cannot restore volume cache: it has no backups/,
    );
    assert.match(await restored({ data: lost, wal: OF_DB }, '--lost'), /^cannot restore only data/);
    assert.equal(await restored({ data: lost, wal: OF_DB }, '--lost', '--separately'), 'data2');
  });

  test("[PRV22] a preview's lost volume fails neither --lost nor the retirement of its node", async () => {
    const stack = 'shop-pr-1';
    await withCluster(socket.path, ({ previews }) => previews.ClaimPreview({ stack }));
    const cache = { home: DOWN, stack, mode: VolumeMode.FOLLOW };
    await addRecords(socket, { cache });
    const { stderr } = await run('backup:restore', ['--lost', '--yes']);
    assert.match(stderr, /volume cache is a preview's/);
    await addRecords(socket, { other: { ...cache, stack: 'shop' } });
    const node = socket.store.view((view) => view.nodes.get(DOWN.nodeId)) ?? assert.fail();
    const stranded = await withCluster(socket.path, (cluster) => strandedData(cluster, node, true));
    assert.deepEqual(stranded, ['volume other would stay on it; start the node']);
  });

  test('[BAK21] --lost restores a volume that was left behind, unless its data can be reached', async () => {
    const left = { mode: VolumeMode.LOOSE, leftBehind: true };
    assert.equal(await restored({ data: { ...left, formerHomes: [DOWN] } }, '--lost'), 'data2');
    assert.match(
      await restored({ data: { ...left, formerHomes: [UP] } }, '--lost'),
      /^cannot restore volume data: .*skein volume adopt data m1/,
    );
  });

  test('[POOL13] a volume whose pool cannot be used is not lost, unless its node is down', async () => {
    const data = {
      state: VolumeRecordState.MISSING,
      rejection: unusablePoolText('data', 'm1', 'no mount'),
    };
    assert.equal(await restored({ data }, '--lost'), '');
    assert.equal(await restored({ data }, 'data'), 'data2');
    assert.equal(await restored({ data: { ...data, home: DOWN } }, '--lost'), 'data2');
    assert.equal(
      await restored({ data: { ...data, rejection: missingVolumeText('data', 'm1') } }, '--lost'),
      'data2',
    );
    await addRecords(socket, { data });
    assert.match((await run('volume:ls', [])).stdout, /^data .* pool-fault/m);
    const { stdout, stderr } = await run('backup:restore', ['--lost', '--yes']);
    assert.equal(stdout, 'No volume is lost.\n');
    assert.match(stderr, /volume data may be intact, .* pool of node m1. Repair the pool/);
    const node = socket.store.view((view) => view.nodes.get(UP.nodeId)) ?? assert.fail();
    const stranded = await withCluster(socket.path, (cluster) => strandedData(cluster, node, true));
    assert.match(stranded.join(), /^volume data would stay in its pool/);
  });

  test('[BAK21] --lost leaves an unconfirmed volume to the user if a node may have its data', async () => {
    const loose = { mode: VolumeMode.LOOSE, home: DOWN };
    assert.equal(await restored({ data: { ...loose, unconfirmed: {} } }, '--lost'), 'data2');
    assert.match(
      await restored({ data: { ...loose, unconfirmed: { holders: [UP] } } }, '--lost'),
      /^cannot restore volume data: node m1 has a volume of this name/,
    );
  });

  test('[VAPI33] [VAPI21] ls says why a volume is in doubt, and confirm ends that', async () => {
    await addRecords(socket, {
      data: { unconfirmed: { awaited: [DOWN], holders: [UP] } },
      left: { leftBehind: true, formerHomes: [DOWN] },
    });
    const { stdout, stderr } = await run('volume:ls', []);
    assert.match(stdout, /^data .* unconfirmed$/m);
    assert.match(stderr, /node w1 may have newer data .*: skein volume confirm data$/m);
    assert.match(stderr, /volume left: its task started on node m1 without the data/);
    await fails('volume:confirm', ['data'], /as it is on node m1.*--yes/);
    assert.deepEqual(await lines('volume:confirm', '--all', '-y'), ['data']);
    assert.deepEqual(
      [recordOf('data').unconfirmed, recordOf('left').leftBehind],
      [undefined, true],
    );
    await lines('volume:confirm', '-y', 'left');
    assert.equal((await run('volume:ls', [])).stderr, '');
  });

  test('[VMOV13] ls --all gives the reason, and revert takes all that was set aside together', async () => {
    const old = { place: UP, directory: 'x-old', reason: SetAsideDataReason.RESTORE };
    const former = { place: DOWN, directory: 'y-former', reason: SetAsideDataReason.FAILOVER };
    await addRecords(socket, { data: { setAside: [old, former] }, wal: { setAside: [old] } });
    assert.match(
      (await run('volume:ls', ['--all'])).stdout,
      /^data.skein-x-old .* set-aside +restore$/m,
    );
    await fails('volume:revert', ['data'], /name one of data.skein-x-old, data.skein-y-former/);
    await fails('volume:revert', ['data.skein-z'], /no such data is set aside/);
    await fails('volume:revert', ['data.skein-y-former'], /node w1, which is down/);
    await fails('volume:revert', ['wal'], /tasks of data, wal will restart .*--yes/);
    assert.deepEqual(await lines('volume:revert', '-dy', 'data.skein-x-old'), ['data', 'wal']);
    assert.equal(recordOf('data').operation?.id, recordOf('wal').operation?.id ?? 'none');
    await fails('volume:revert', ['wal'], /is being reverted/);
  });
});

test("a backup of only some of a task's volumes names the others that have backups", () => {
  const { volumes } = ListNamedVolumesResponse.create({
    volumes: ['data', 'wal', 'cache'].map((name) => ({
      id: name,
      name,
      usedBy: ['db'],
      record: { ...OF_DB, name, source: name, home: UP, mode: VolumeMode.FOLLOW },
      settings: name === 'cache' ? {} : { backup: {} },
    })),
  });
  assert.match(String(partialBackupWarnings(volumes.slice(0, 1), volumes)), /^volume wal of/);
  assert.deepEqual(partialBackupWarnings(volumes.slice(0, 2), volumes), []);
});
