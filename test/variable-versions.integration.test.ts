/** Stored variables between this version and the real programs of 0.7, which know no references. */
import assert from 'node:assert/strict';
import { mkdtempDisposable, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { connect } from '../src/main/api.ts';
import { containerOf } from '../src/shared/spec/edit.ts';
import { freePort } from './support/cluster.ts';
import { Daemon } from './support/daemon.ts';
import { oldVersion } from './support/old-version.ts';
import { tryRunIn } from './support/run.ts';
import { skeinCommand } from './support/skein-command.ts';
import { Undo } from './support/undo.ts';
import { until } from './support/until.ts';

const VERSION_0_7 = '85c98924';
const WAIT_MS = 120_000;
const PASSWORD = 'a$$b$HOST${HOST}';
const FILES = {
  'compose.yaml': `
name: shop
x-skein: { variables: cluster }
services: { web: { image: app, env_file: .env, deploy: { replicas: 0 } } }`,
  'first.env': `HOST=one\nPASSWORD='${PASSWORD}'`,
  'url.env': 'URL=db://${PASSWORD}@${HOST}',
  'host.env': 'HOST=two',
};
const DEPLOY = 'stack deploy --detach --resolve-image=never';

test('[ENV25] programs of 0.7 never deploy or serve an unexpanded reference', async (t) => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'skein-variables-'));
  using undo = new Undo();
  const old = oldVersion(VERSION_0_7, undo);
  if (old === undefined) return t.skip('the git history lacks 0.7');
  const entries = { old, new: undefined };
  type Version = keyof typeof entries;
  const addresses = { a: `127.0.0.1:${await freePort()}`, b: `127.0.0.1:${await freePort()}` };
  const socketOf = (node: string): string => join(directory.path, `${node}.sock`);
  for (const [name, text] of Object.entries(FILES))
    await writeFile(join(directory.path, name), text);

  async function skein(version: Version, line: string, node = 'a'): Promise<string> {
    const words = [...line.split(' '), `--socket=${socketOf(node)}`];
    const result = await tryRunIn(directory.path, ...skeinCommand(entries[version]), ...words);
    if (result.code !== 0) throw new Error(`${line}: ${result.stdout}${result.stderr}`);
    return result.stdout;
  }
  async function deployed(node = 'a'): Promise<readonly string[]> {
    using cluster = connect(socketOf(node));
    const { services } = await cluster.control.ListServices({});
    return services.flatMap(({ spec }) => containerOf(spec).env).toSorted();
  }
  async function start(version: Version, name: 'a' | 'b', ...flags: string[]): Promise<Daemon> {
    const args = [
      'manager',
      '--executor=none',
      `--hostname=${name}`,
      `--state-dir=${join(directory.path, name)}`,
      `--listen-remote-api=${addresses[name]}`,
      ...flags,
    ];
    const logFile = join(directory.path, `${name}.log`);
    const daemon = new Daemon({ name, args, logFile, entry: entries[version], undo });
    daemon.start();
    await until(`${name} answers`, WAIT_MS, () => deployed(name));
    return daemon;
  }
  const withHost = (host: string): readonly string[] => [
    `HOST=${host}`,
    `PASSWORD=${PASSWORD}`,
    `URL=db://${PASSWORD}@${host}`,
  ];

  let manager = await start('old', 'a');
  await skein('old', 'env import first.env');
  await skein('old', DEPLOY);
  await assert.rejects(skein('new', 'env import url.env'), /older version/);

  await manager.stop();
  manager = await start('new', 'a');
  assert.match(await skein('new', 'stack diff --resolve-image=never'), /nothing to change/);
  assert.deepEqual(await deployed(), ['HOST=one', `PASSWORD=${PASSWORD}`]);
  await skein('new', 'env import url.env');
  await skein('old', DEPLOY);
  assert.deepEqual(await deployed(), withHost('one'));
  await assert.rejects(skein('old', 'env rm --yes HOST'), /URL would refer to a variable/);

  await manager.stop();
  manager = await start('old', 'a');
  for (const line of [DEPLOY, 'env import --yes host.env'])
    await assert.rejects(skein('old', line), /invalid tag 0/);
  assert.deepEqual(await deployed(), withHost('one'));

  await manager.stop();
  await start('new', 'a');
  const token = (await skein('new', 'cluster token -q manager')).trim();
  await start('old', 'b', `--join-addr=${addresses.a}`, `--join-token=${token}`);
  // A follower answers reads from its own store.
  await assert.rejects(skein('old', DEPLOY, 'b'), /invalid tag 0/);
  await skein('old', 'env import --yes host.env');
  await skein('old', DEPLOY);
  assert.deepEqual(await deployed(), withHost('two'));
  // The leader refuses too, for a client that checks nothing.
  using cluster = connect(socketOf('a'));
  const variables = [{ name: 'NEW', template: '${HOST}' }];
  await assert.rejects(
    cluster.variables.SetVariables({ stack: 'shop', variables }),
    /manager b runs an older version/,
  );
});
