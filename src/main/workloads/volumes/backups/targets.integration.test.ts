/** `skein backup target`, against a manager with real restic. */
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { mkdtempDisposable, rename, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { inspect } from 'node:util';
import { Config } from '@oclif/core';
import { needsRestic } from '../../../../../test/support/backup-programs.ts';
import { Nodes, TIMEOUT_MS } from '../../../../../test/support/nodes.ts';
import { until } from '../../../../../test/support/until.ts';
import { connect } from '../../../api.ts';
import { FakeTerminal } from '../../../cli/testing/control-socket.ts';
import { COMMANDS } from '../../../commands/index.ts';
import { fetchClusterBackup } from '../../../runtime/restore/from-target.ts';

test('[BAK13] a target is verified, moved and removed', needsRestic, async (t) => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'skein-targets-'));
  const at = (name: string): string => join(directory.path, name);
  const nodes = new Nodes(directory.path);
  await nodes.start('m');
  await using stack = new AsyncDisposableStack();
  stack.defer(() => nodes.stop('m'));
  using cluster = connect(nodes.socket('m'));
  await until('the manager leads', TIMEOUT_MS, () => cluster.backups.ListTargets({}));
  const config = await Config.load(join(import.meta.dirname, '../../../../..'));
  const target = async (verb: 'create' | 'ls' | 'rm', ...words: readonly string[]) => {
    const Command = await COMMANDS[`backup:target:${verb}`]();
    const command = new Command(['--socket', nodes.socket('m'), ...words], config);
    const terminal = (command.terminal = new FakeTerminal());
    await command.run();
    return terminal;
  };
  const create = (name: string, location: string, file = 'right') =>
    target('create', name, location, '--passphrase-file', at(file));
  await writeFile(at('right'), 'hunter2\r\n');
  await writeFile(at('wrong'), 'hunter3\n');

  await t.test('invalid requests create nothing', async () => {
    await assert.rejects(create('a/b', at('vault')), /the name must/);
    await assert.rejects(create('vault', 'vault'), /absolute path/);
    await assert.rejects(create('vault', at('no/vault')), /cannot create the directory/);
    assert.deepEqual([at('vault'), at('no')].filter(existsSync), []);
  });

  await t.test('it is listed without its passphrase', async () => {
    const { stderr } = await create('vault', `${at('vault')}/`);
    assert.match(stderr, /is on a disk of m\./);
    const { stdout } = await target('ls', '--format', '{{.Name}} {{.Location}}');
    assert.equal(stdout, `vault ${at('vault')}\n`);
    const shown = [await cluster.control.ListSecrets({}), await cluster.backups.ListTargets({})];
    assert.doesNotMatch(inspect(shown, { depth: 9 }), /hunter2|backup-target/);
  });

  await t.test('its name stays with its backups, and needs their passphrase', async () => {
    await rename(at('vault'), at('moved'));
    await assert.rejects(create('vault', at('vault')), /already exists/);
    assert.equal(existsSync(at('vault')), false);
    await assert.rejects(create('vault', at('moved'), 'wrong'), /passphrase is wrong/);
    assert.match((await create('vault', at('moved'))).stdout, /^Updated/);
  });

  await t.test('no cluster is restored from it before a backup', async () => {
    const source = { location: at('moved'), password: 'hunter2', credentials: {}, id: undefined };
    await assert.rejects(fetchClusterBackup(source, at('out')), /no volume was ever backed up/);
    const empty = { ...source, location: directory.path };
    await assert.rejects(fetchClusterBackup(empty, at('out')), /not a backup target/);
  });

  await t.test('removing it keeps its files', async () => {
    await target('rm', 'vault');
    assert.equal((await target('ls', '-q')).stdout, '');
    assert.ok(existsSync(at('moved/cluster/config')));
    await assert.rejects(target('rm', 'vault'), /not found/);
  });
});
