/** Stored variables and previews between this version and the real programs of 0.7, which know no references or patterns. */
import assert from 'node:assert/strict';
import { mkdtempDisposable, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { connect } from '../src/main/api.ts';
import { containerOf } from '../src/shared/spec/edit.ts';
import { Channel } from '../src/main/cluster/rpc/client.ts';
import { inPreview } from '../src/shared/client/previews.ts';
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
  'previews.yaml': `
x-skein: { variables: cluster, stacks: { shop-pr-*: {} } }
services: { web: { image: app, env_file: .env, deploy: { replicas: 0 } } }`,
  'listed.yaml': 'x-skein: { stacks: { shop-pr-*: {} } }\nservices: { web: { image: app } }',
  'plain.yaml': 'services: { web: { image: app, deploy: { replicas: 0 } } }',
  'first.env': `HOST=one\nPASSWORD='${PASSWORD}'`,
  'url.env': 'URL=db://${PASSWORD}@${HOST}',
  'host.env': 'HOST=two',
};
const DEPLOY = 'stack deploy --detach --resolve-image=never';

/** Undefined if the git history lacks 0.7. */
async function openLab(directory: { readonly path: string }, undo: Undo) {
  const old = oldVersion(VERSION_0_7, undo);
  if (old === undefined) return undefined;
  const entries = { old, new: undefined };
  type Version = keyof typeof entries;
  const addresses = { a: `127.0.0.1:${await freePort()}`, b: `127.0.0.1:${await freePort()}` };
  const socketOf = (node: string): string => join(directory.path, `${node}.sock`);
  for (const [name, text] of Object.entries(FILES))
    await writeFile(join(directory.path, name), text);

  async function skein(version: Version, line: string, node = 'a'): Promise<string> {
    const words = line.split(' ');
    if (!line.includes('--socket')) words.push(`--socket=${socketOf(node)}`);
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
  return { addresses, socketOf, skein, deployed, start };
}

test('[ENV25] programs of 0.7 never deploy or serve an unexpanded reference', async (t) => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'skein-variables-'));
  using undo = new Undo();
  const lab = await openLab(directory, undo);
  if (lab === undefined) return t.skip('the git history lacks 0.7');
  const { addresses, socketOf, skein, deployed, start } = lab;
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

test('[PRV13] programs of 0.7 refuse a pattern, and a preview and its key outlast them', async (t) => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'skein-previews-'));
  using undo = new Undo();
  const lab = await openLab(directory, undo);
  if (lab === undefined) return t.skip('the git history lacks 0.7');
  const { addresses, socketOf, skein, deployed, start } = lab;
  const uses = (name: string, envFile = 'host.env'): readonly string[] => [
    `token create ${name} --role=deployer --stack=shop-pr-*`,
    `env import --yes --stack=shop-pr-* ${envFile}`,
    `${DEPLOY} -c previews.yaml shop-pr-1`,
  ];
  using channel = new Channel({ to: 'socket', path: socketOf('a') });
  async function openKey(): Promise<string> {
    const sockets = channel.service('TokenSockets').Open({ name: 'ci' });
    const first = await sockets[Symbol.asyncIterator]().next();
    return first.done === true ? assert.fail() : first.value.path;
  }

  let manager = await start('old', 'a');
  for (const line of uses('ci').with(2, `${DEPLOY} -c listed.yaml shop-pr-1`)) {
    await assert.rejects(skein('new', line), /cannot use previews: .*older version/);
    await assert.rejects(skein('old', line), /valid stack name|stacks/);
  }

  await manager.stop();
  manager = await start('new', 'a');
  for (const line of uses('ci')) await skein('new', line);
  const plain = `${DEPLOY} -c plain.yaml shop-pr-1`;
  await assert.rejects(skein('old', plain), /it is a preview/);
  await assert.rejects(skein('old', `${plain} --socket=${await openKey()}`), /names none of them/);

  await manager.stop();
  manager = await start('old', 'a');
  {
    using key = connect(await until('the key works', WAIT_MS, openKey));
    assert.deepEqual((await key.control.ListServices({}, inPreview('shop-pr-1'))).services, []);
  }

  await manager.stop();
  await start('new', 'a');
  const socket = await until('the key works', WAIT_MS, openKey);
  await skein('new', `${DEPLOY} -c previews.yaml shop-pr-1 --socket=${socket}`);
  assert.deepEqual(await deployed(), ['HOST=two']);

  const token = (await skein('new', 'cluster token -q manager')).trim();
  await start('old', 'b', `--join-addr=${addresses.a}`, `--join-token=${token}`);
  await until('b has reported its name', WAIT_MS, () => skein('new', 'node inspect b'));
  for (const line of uses('later', 'first.env'))
    await assert.rejects(skein('new', line), /manager b runs an older version/);
});
