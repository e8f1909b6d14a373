import assert from 'node:assert/strict';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { BackupFile } from '../../cluster/backup/backup-file.ts';
import { CommandError, ExitCode } from '../../cli/command-error.ts';
import { FakeTerminal } from '../../cli/testing/control-socket.ts';
import { COMMANDS } from '../index.ts';
import {
  config,
  directory,
  fails,
  json,
  lines,
  run,
  socket,
  useCluster,
} from '../testing/typed.ts';

const create = (name: string, label: string): Promise<unknown> =>
  run('service:create', ['-d', '--name', name, '--label', label, 'alpine']);

describe('commands for the cluster and what it holds', () => {
  useCluster();

  test('cluster status shows the managers, and fails without a quorum', async () => {
    const terminal = new FakeTerminal();
    await assert.rejects(run('cluster:status', [], terminal), (error) => {
      assert.ok(error instanceof CommandError);
      assert.equal(error.exitCode, ExitCode.FAILED);
      assert.match(error.message, /^No quorum: 1 of 3 managers is reachable/);
      return true;
    });
    assert.match(terminal.stdout, /^Cluster cluster1, term 3, no leader\n\nMANAGER /);
    const asJson = new FakeTerminal();
    await assert.rejects(run('cluster:status', ['--format', 'json'], asJson), { message: '' });
    assert.partialDeepStrictEqual(JSON.parse(asJson.stdout), { quorum: false, needed: 2 });
  });

  test('[TOK29] a join token that the manager withholds is an error', async () => {
    await socket.store.update((tx) => {
      const cluster = tx.clusters.get('cluster1') ?? assert.fail();
      const joinTokens = { worker: '', manager: '' };
      tx.clusters.update({ ...cluster, rootCa: { ...cluster.rootCa, joinTokens } });
    });
    await fails('cluster:token', ['-q', 'worker'], /not permitted/);
  });

  test('[BAK130] the cluster: a backup is encrypted unless a flag says otherwise, and replaces no file', async () => {
    const file = join(directory, 'cluster.backup');
    const words = join(directory, 'passphrase');
    await fails('cluster:backup', [file], /--passphrase-file FILE, or add --unencrypted$/);
    await fails('cluster:upgrade', ['--backup', file], /encrypt it with --passphrase-file FILE$/);
    const plain = await run('cluster:backup', [file, '--unencrypted']);
    assert.match(plain.stdout, /^Wrote .*: cluster cluster1 at index 70, \d+ B\.\n$/);
    assert.match(plain.stderr, /has no leader/);
    await fails('cluster:backup', [file, '--unencrypted'], /already exists; .* --force$/);
    await writeFile(words, '\n');
    await fails(
      'cluster:backup',
      [file, '--passphrase-file', words],
      /--passphrase-file .* is empty/,
    );
    await fails(
      'cluster:backup',
      [file, '--passphrase-file', `${words}2`],
      /passphrase2: no such file/,
    );
    await writeFile(words, 'open sesame\n');
    await run('cluster:backup', [file, '--force', '--passphrase-file', words]);
    using backup = new BackupFile(file, Buffer.from('open sesame'));
    assert.deepEqual([...backup.pieces()].map(String), ['all there is']);
  });

  test('cluster rotate-data-key reports that it has rotated the raft encryption key', async () => {
    assert.match(
      (await run('cluster:rotate-data-key', [])).stdout,
      /^Rotated this manager's raft encryption key/,
    );
  });

  test('cluster token prints and rotates join tokens, and cluster update changes settings', async () => {
    const text = (await run('cluster:token', ['worker'])).stdout;
    assert.match(text, /^SWMTKN-1-w\n/);
    assert.match(text, /skein worker --join-addr 10\.0\.0\.1:2377 --join-token SWMTKN-1-w\n/);
    assert.match(text, /docker swarm join --token SWMTKN-1-w 10\.0\.0\.1:2377\n/);
    // An engine can't be a manager, so nobody is told to try.
    assert.doesNotMatch((await run('cluster:token', ['manager'])).stdout, /docker/);
    const [token = ''] = await lines('cluster:token', 'manager', '--rotate', '-q');
    assert.match(token, /^SWMTKN-1-[0-9a-z]{50}-[0-9a-z]{25}$/);
    assert.deepEqual(await lines('cluster:token', 'worker', '-q'), ['SWMTKN-1-w']);
    await run('cluster:update', [
      '--task-history-limit',
      '2',
      '--cert-expiry',
      '48h',
      '--log-driver',
      'json-file',
      '--log-opt',
      'max-size=1m',
    ]);
    assert.partialDeepStrictEqual((await json('cluster:inspect'))[0], {
      spec: {
        orchestration: { taskHistoryRetentionLimit: 2 },
        caConfig: { nodeCertExpiry: '48h' },
        taskDefaults: { logDriver: { name: 'json-file', options: { 'max-size': '1m' } } },
      },
    });
    await fails('cluster:update', [], /^no changes detected$/);
    await fails(
      'cluster:update',
      ['--cert-expiry', '1m'],
      /minimum certificate expiry time is: 1h0m0s/,
    );
  });

  test('networks, secrets and configs are created, shown and removed, but not removed while in use', async () => {
    await run('network:create', [
      '--subnet',
      '10.9.0.0/24',
      '--gateway',
      '10.9.0.1',
      '-l',
      'a=b',
      'front',
    ]);
    assert.partialDeepStrictEqual((await json('network:ls', '--filter', 'name=front'))[0], {
      driver: 'overlay',
      subnets: ['10.9.0.0/24'],
      labels: { a: 'b' },
    });
    await fails('network:create', ['--gateway', '10.9.0.1', 'bad'], /every --gateway/);
    await fails('network:create', ['--label', '=b', 'bad'], /^--label: "=b" has no name/);
    await run('secret:create', ['-l', 'a=b', 'key'], new FakeTerminal({ input: 'hush' }));
    await run('config:create', ['site', import.meta.filename]);
    const secret = (await run('secret:inspect', ['key'])).stdout;
    assert.match(secret, /name: key/);
    assert.doesNotMatch(secret, /hush/);
    assert.match((await run('config:inspect', ['site'])).stdout, /Commands as they are typed/);
    await run('service:create', [
      '-d',
      '--name',
      'user',
      '--network',
      'front',
      '--secret',
      'key',
      '--config',
      'source=site,target=/site',
      'alpine',
    ]);
    await fails('secret:rm', ['key'], /secret 'key' is in use by the following service: user/);
    await fails('network:rm', ['front'], /is in use by service/);
    await run('service:rm', ['user']);
    assert.deepEqual(await lines('secret:rm', 'key'), ['key']);
    assert.deepEqual(await lines('config:rm', 'site'), ['site']);
    await run('network:rm', ['front']);
    assert.equal((await run('secret:ls', [])).stdout, 'ID   NAME   CREATED\n');
    await fails('secret:create', ['-d', 'nobody', 'key'], /plugin "nobody" not found/);
    await fails(
      'secret:create',
      ['-d', 'vault', 'key', 'x'],
      /--driver vault, which provides the data/,
    );
    await run('secret:create', ['-d', 'vault', '-l', 'path=web', 'key']);
    assert.match(
      (await run('secret:ls', [])).stdout,
      /^ID +NAME +DRIVER +CREATED\n\S+ +key +vault/,
    );
    assert.partialDeepStrictEqual(await json('secret:ls'), [{ name: 'key', driver: 'vault' }]);
    await run('secret:rm', ['key']);
  });

  test('what can be removed is removed, and each failure is told', async () => {
    await run('service:create', ['-d', '--name', 'gone', 'alpine']);
    const terminal = new FakeTerminal();
    await assert.rejects(run('service:rm', ['nope', 'gone'], terminal), {
      message: 'service nope not found',
    });
    assert.equal(terminal.stdout, 'gone\n');
    await fails('service:rm', [], /specify at least one service/);
  });

  test('without a manager the error says where it looked and how to start one', async () => {
    const ServiceLs = await COMMANDS['service:ls']();
    const command = new ServiceLs(['--socket', '/nowhere/skein.sock'], config);
    await assert.rejects(
      command.run(),
      /cannot connect to the manager at \/nowhere\/skein\.sock: .*skein manager.*SKEIN_SOCKET/,
    );
    const dead = new ServiceLs(['--socket', import.meta.filename], config);
    await assert.rejects(
      dead.run(),
      /cannot connect to the manager at .*cluster\.test\.ts \(connection refused/,
    );
    const path = join(directory, 'http.sock');
    await using server = createServer().listen(path);
    await once(server, 'listening');
    const other = new ServiceLs(['--socket', path], config);
    await assert.rejects(other.run(), /\(this is not Skein's control socket/);
  });

  test('info tells of the cluster, ps of what runs in it', async () => {
    const [info] = await json('info');
    assert.partialDeepStrictEqual(info, {
      clusterId: 'cluster1',
      node: { id: 'node1', hostname: 'm1', address: '10.0.0.1:2377', isLeader: true },
      managers: 1,
      nodes: 2,
      nodesReady: 1,
      cpus: 2,
    });
    assert.deepEqual(await lines('ps', '--format', '{{.Name}}'), ['stuck.1']);
  });

  test('stacks are what files have brought, those of Docker too', async () => {
    await create('shop-web', 'com.skein.cluster=shop');
    await create('old-web', 'com.docker.stack.namespace=old');
    assert.deepEqual(await json('stack:ls'), [
      { name: 'old', services: 1, state: 'unknown' },
      { name: 'shop', services: 1, state: 'unknown' },
    ]);
    assert.deepEqual(await lines('stack:services', '--format', '{{.Name}}', 'shop'), ['shop-web']);
    assert.deepEqual(await lines('stack:ps', '-q', 'old'), ['']);
    await fails('stack:ps', ['nothing'], /stack nothing not found/);
    await run('service:rm', ['shop-web', 'old-web']);
  });
});
