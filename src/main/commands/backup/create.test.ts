/** `backup create STACK` around the first write to an anonymous volume. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileVolumeName } from '../../../shared/model/data/file-volumes.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import {
  CreateBackupResponse,
  DrillProgress,
  ListBackupsResponse,
} from '../../../shared/wire/gen/backups.ts';
import { Service } from '../../../shared/wire/gen/objects.ts';
import { ListNamedVolumesResponse } from '../../../shared/wire/gen/volumes.ts';
import { awaitFirstWrites } from '../../cli/backup/first-writes.ts';
import { withCluster } from '../../cli/connection.ts';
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

test('[BIND42] a backup waits for a first write only while a file that is data has no volume', async () => {
  const volumes = ['./a', './b'].map((file) => ({ name: fileVolumeName('shop', file) }));
  const listed = implement('Volumes', {
    ListNamedVolumes: () => ListNamedVolumesResponse.create({ volumes }),
  });
  await using own = await openControlSocket({ hasVolumes: false, services: [listed] });
  for (const [files, waits] of [
    [['rw,state:./a', 'rw,state:./new'], true],
    [['rw,state:./a', 'rw,state:./b'], false],
    [['ro,state:./new'], false],
    // Without the label of shared files, each task has its own copy (BIND45).
    [['rw:./new'], false],
  ] as const) {
    const services = files.map((file) => {
      const value = {
        labels: { 'com.skein.file./f': file },
        secrets: [{ target: { case: 'file', value: { name: '/f' } } }],
      } as const;
      const annotations = { labels: { 'com.docker.stack.namespace': 'shop' } };
      const task = { runtime: { case: 'container', value } } as const;
      const mode = { case: 'replicated', value: { replicas: 1n } } as const;
      return Service.create({ spec: { annotations, mode, task } });
    });
    let hasWaited = false;
    const wait = async (): Promise<void> => void (hasWaited = true);
    await withCluster(own.path, (cluster) =>
      awaitFirstWrites({ ...cluster, clock: { ...cluster.clock, sleep: wait } }, services),
    );
    assert.equal(hasWaited, waits, files.join(' '));
  }
});

test('[ANON17] an anonymous volume is shown and found by its service and path', async () => {
  const name = 'a'.repeat(64);
  const anonymousMounts = [{ volume: name, service: 'shop_cache', slot: 1, target: '/data' }];
  const backup = { id: 'b1', name, point: { stack: 'shop', parts: [{ name }], anonymousMounts } };
  const backups = implement('Backups', {
    CreateBackup: () =>
      CreateBackupResponse.create({
        backups: [{ backup }],
        warnings: [`volume ${name} is empty; see "skein volume inspect ${name}"`],
      }),
    ListBackups: (request) =>
      ListBackupsResponse.create({ backups: request.name === 'shop' ? [] : [backup] }),
    async Drill(_request, _caller, sink) {
      await sink.write(
        DrillProgress.create({ text: `Restoring backup b1 of ${name} on node one` }),
      );
      await sink.write(DrillProgress.create({ proof: { backupId: 'b1' } }));
    },
  });
  await using own = await openControlSocket({ nodes: [nodeWithDocker('28')], services: [backups] });
  const write = await runAnonymous(own.store, 'shop_cache');
  await write(name);
  const output = async (command: Parameters<typeof run>[0], ...argv: string[]): Promise<string> => {
    const { stdout, stderr } = await run(command, argv, new FakeTerminal(), own);
    return stdout + stderr;
  };
  await output('volume:update', '--mode=pinned', 'shop_cache:/data');
  assert.match(await output('volume:ls'), /^shop_cache:\/data .*pinned/m);
  for (const flag of ['-q', '--format={{.Name}}'])
    assert.equal(await output('volume:ls', flag), `${name}\n`);
  const created = await output('backup:create', 'shop_cache:/data');
  assert.match(created, /^Backed up volume shop_cache:\/data /);
  assert.match(created, /volume shop_cache:\/data is empty; see "skein volume inspect a{64}"/);
  for (const argv of [[], ['shop']])
    assert.match(await output('backup:ls', ...argv), / shop_cache:\/data/);
  const drilled = await output('backup:drill', 'shop_cache:/data');
  assert.match(drilled, /of volume shop_cache:\/data was restored.*b1 of shop_cache:\/data on/s);
  assert.match(await output('backup:ls', '--format=json', 'shop_cache:/data'), /"volume":"a{64}"/);
});

test("[BAK74] a caller that may not make every backup gets a deployer's", async () => {
  const requests: string[] = [];
  const backups = implement('Backups', {
    CreateBackup: () => {
      throw new RpcError(Code.PERMISSION_DENIED, 'it needs the role admin');
    },
    CreateDeployerBackup: ({ recordIds, target }) => {
      requests.push(`${recordIds.length} to ${target}`);
      return CreateBackupResponse.create({ errors: ['the target is full'] });
    },
  });
  await using own = await openControlSocket({ nodes: [nodeWithDocker('28')], services: [backups] });
  const write = await runAnonymous(own.store, 'shop_db');
  await write('a'.repeat(64));
  const creating = run('backup:create', ['shop', '--target=vault'], new FakeTerminal(), own);
  await assert.rejects(creating, /the target is full/);
  assert.deepEqual(requests, ['1 to vault']);
});
