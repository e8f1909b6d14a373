import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Calls } from '../../../orchestration/dispatcher/testing/calls.ts';
import { clock, env, open } from '../../../cluster/store/testing/store-kit.ts';
import { JobBoard } from './job-board.ts';

test('a node that connects to a long-standing leader has time for its first report', async () => {
  const board = new JobBoard({
    store: open().store,
    env,
    withLogin: (_view, task) => task,
    restoreOrder: () => new Uint8Array(),
  });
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
