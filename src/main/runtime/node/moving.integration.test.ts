/** Managers that all move to other addresses, and a worker that is not there to see it. */
import assert from 'node:assert/strict';
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { Nodes, TIMEOUT_MS } from '../../../../test/support/nodes.ts';
import { until } from '../../../../test/support/until.ts';
import { NodeRole } from '../../../shared/wire/gen/types.ts';

test('[NODE23] a worker that has no session while all managers move finds them', async () => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'skein-moving-'));
  await using undo = new AsyncDisposableStack();
  const cluster = new Nodes(directory.path);
  for (const name of ['worker', 'two', 'one']) undo.defer(() => cluster.stop(name));
  const firstManager = await cluster.start('one');
  await firstManager.ready;
  await cluster.start('two', await cluster.joinWith('manager', firstManager));
  await cluster.becomes('two', NodeRole.MANAGER);
  const worker = await cluster.start('worker', await cluster.joinWith('worker', firstManager));
  await worker.ready;
  await cluster.stop('worker');

  await cluster.stop('one');
  const { manager } = await cluster.start('one');
  await until('the other knows', TIMEOUT_MS, async () => {
    const { managerStatus } = await cluster.object('one');
    return managerStatus?.addr === manager?.address;
  });
  const stopped = cluster.stop('two');
  assert.equal(await Promise.race([stopped, sleep(1500, 'it stays')]), 'it stays');
  await cluster.start('worker');
  await stopped;
  await cluster.start('two');

  // Only a node that is in touch follows a change of its role.
  await cluster.want('worker', NodeRole.MANAGER);
  await cluster.becomes('worker', NodeRole.MANAGER);
});
