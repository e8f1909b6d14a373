/** `backup create STACK` around the first write to an anonymous volume. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { CreateBackupResponse } from '../../../shared/wire/gen/backups.ts';
import { FakeTerminal, openControlSocket } from '../../cli/testing/control-socket.ts';
import { implement } from '../../cluster/rpc/service.ts';
import { nodeWithDocker, runAnonymous } from '../testing/anonymous-stack.ts';
import { run, useCluster } from '../testing/typed.ts';

useCluster();

test('[ANON15] a backup waits for the report of a first write, and names what it leaves out', async () => {
  const counts: number[] = [];
  const backups = implement('Backups', {
    CreateBackup: ({ recordIds }) => {
      counts.push(recordIds.length);
      return CreateBackupResponse.create();
    },
  });
  await using own = await openControlSocket({ nodes: [nodeWithDocker('28')], services: [backups] });
  const writeDb = await runAnonymous(own.store, 'shop_db');
  const writeCache = await runAnonymous(own.store, 'shop_cache', 2n);
  const terminal = new FakeTerminal();
  await assert.rejects(run('backup:create', ['shop'], terminal, own), /cannot back up stack shop/);
  assert.match(terminal.stderr, /\/data of service shop_db is not in this backup.*back up again/);

  await writeCache('a'.repeat(64));
  const [{ stderr }] = await Promise.all([
    run('backup:create', ['shop'], new FakeTerminal(), own),
    sleep(1000).then(() => writeDb('b'.repeat(64))),
  ]);
  assert.deepEqual(counts, [2]);
  assert.match(stderr, /some replicas of service shop_cache is not in this backup/);
  assert.doesNotMatch(stderr, /shop_db/);
});
