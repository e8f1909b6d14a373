import assert from 'node:assert/strict';
import { test } from 'node:test';
import { VolumeRecord } from '../../../../shared/wire/gen/volume_records.ts';
import { Calls } from '../../../orchestration/dispatcher/testing/calls.ts';
import { clock, env, open, turn } from '../../../cluster/store/testing/store-kit.ts';
import type { Store } from '../../../cluster/store/transaction.ts';
import { volumeRecords } from '../stored.ts';
import { JobBoard } from './job-board.ts';

const boardOf = (store: Store): JobBoard =>
  new JobBoard({
    store,
    env,
    withLogin: (_view, task) => task,
    restoreOrder: () => new Uint8Array(),
  });

test('a node that connects to a long-standing leader has time for its first report', async () => {
  const board = boardOf(open().store);
  board.start();
  clock.nowMs += 60_000;
  assert.equal(board.silentMs('new'), 60_000);

  const jobs = new Calls('VolumeJobs', [board.implementation]).open('new', 'WatchJobs', {});
  await jobs.next();
  clock.nowMs += 2000;
  assert.equal(board.silentMs('new'), 2000);
  await jobs.cancel();
  board.stop();
});

const on = (nodeId: string) => VolumeRecord.create({ name: 'data', home: { nodeId } });

test('a node learns of its first volume, and of the loss of its last', async () => {
  const { store } = open();
  const board = boardOf(store);
  board.start();
  const calls = new Calls('VolumeJobs', [board.implementation]);
  const streams = ['a', 'b'].map((nodeId) => calls.open(nodeId, 'WatchJobs', {}));
  await turn();
  await store.update((tx) => volumeRecords.create(tx, 'record', on('a')));
  await turn();
  await store.update((tx) => volumeRecords.update(tx, 'record', on('b')));
  await turn();
  assert.deepEqual(
    streams.map(({ messages }) => messages.map(({ measure }) => measure)),
    [
      [[], ['data'], []],
      [[], ['data']],
    ],
  );
  board.stop();
});
