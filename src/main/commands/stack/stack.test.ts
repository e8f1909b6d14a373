/** The stack commands as they are typed, against the control service over a store in memory. */
import assert from 'node:assert/strict';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, before, beforeEach, describe, test } from 'node:test';
import { Config } from '@oclif/core';
import { CommandError } from '../../cli/command-error.ts';
import {
  type ControlSocket,
  FakeTerminal,
  openControlSocket,
} from '../../cli/testing/control-socket.ts';
import { COMMANDS } from '../index.ts';

const FILE = `
services:
  web: { image: "nginx:\${TAG:-1}", deploy: { replicas: 2 }, environment: [PW=one] }
  old: { image: old }
  extra: { image: extra, profiles: [debug] }
`;
const NEXT = FILE.replace(':-1}', ':-2}')
  .replace('PW=one', 'PW=two')
  .replace(/ {2}old: .*\n/, '');

describe('stack commands', () => {
  let socket: ControlSocket;
  let config: Config;
  let directory: string;
  let file: string;

  before(async () => {
    config = await Config.load(join(import.meta.dirname, '..', '..', '..', '..'));
  });
  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'skein-stack-'));
    file = join(directory, 'compose.yaml');
    socket = await openControlSocket();
  });
  afterEach(async () => {
    await socket[Symbol.asyncDispose]();
    await rm(directory, { recursive: true });
  });

  async function run(
    name: 'config' | 'deploy' | 'diff',
    text: string,
    ...flags: readonly string[]
  ): Promise<FakeTerminal> {
    await writeFile(file, text);
    const terminal = new FakeTerminal();
    const rest = name === 'config' ? [] : ['--socket', socket.path, 'shop'];
    const argv = ['-c', file, ...flags, ...rest];
    const Command = await COMMANDS[`stack:${name}`]();
    const command = new Command(argv, config);
    command.terminal = terminal;
    await command.run();
    return terminal;
  }

  test('deploying says what will change, and changes that', async () => {
    const plan = 'create network shop_default\ncreate service shop_web\ncreate service shop_old\n';
    assert.equal((await run('deploy', FILE, '--dry-run')).stdout, plan);
    assert.equal((await run('diff', FILE)).stdout, plan);
    const { stdout, stderr } = await run('deploy', FILE, '--detach', '--verbose');
    const [note = '', replicas = '', ...rest] = stderr.split('\n');
    assert.match(note, /^Note: unlike Compose: /);
    assert.match(replicas, /^Note: unlike Compose \(shop_web\): replicas share one address/);
    assert.deepEqual([stdout, rest.join('\n').startsWith(plan)], ['', true]);
    assert.match((await run('diff', FILE)).stdout, /^nothing to change/);
    assert.match(
      (await run('diff', FILE, '--profile', 'debug')).stdout,
      /create service shop_extra/,
    );
  });

  test('a service that is no longer in the files stays, unless --prune is given', async () => {
    await run('deploy', FILE, '--detach');
    const update = [
      'update service shop_web',
      '    image: nginx:1 -> nginx:2',
      '    env: change PW',
      '    stops first: it has no route, and the project does not build it',
    ];
    assert.deepEqual((await run('diff', NEXT)).stdout.split('\n'), [
      ...update,
      'keep service shop_old',
      '    it is not in the files; --prune removes it',
      '',
    ]);
    assert.deepEqual((await run('diff', NEXT, '--prune')).stdout.split('\n'), [
      ...update,
      'remove service shop_old',
      '',
    ]);
    const [change] = (await run('diff', NEXT, '--format', 'json')).stdout.split('\n');
    assert.deepEqual(JSON.parse(change ?? ''), {
      action: 'updated',
      kind: 'service',
      name: 'shop_web',
      details: update.slice(1).map((line) => line.trim()),
    });
    await run('deploy', NEXT, '--detach', '--prune');
    assert.match((await run('diff', NEXT, '--prune')).stdout, /^nothing to change/);
    const none = 'services: {}';
    const last = 'remove service shop_web\nremove network shop_default\n';
    assert.equal((await run('diff', none, '--prune')).stdout, last);
  });

  test('--strict refuses what has no effect; without it that is told', async () => {
    const text = 'services: { a: { image: a, uts: host } }';
    assert.match((await run('diff', text)).stderr, /compose.yaml:1:28: "uts" is ignored/);
    await assert.rejects(
      run('diff', text, '--strict'),
      (error) => error instanceof CommandError && /--strict: .*\n.*"uts"/.test(error.message),
    );
  });

  test('config prints one file, and tells what is wrong with it', async () => {
    const { stdout } = await run('config', FILE);
    assert.match(stdout, /image: nginx:1\n[^]*PW: one\n/);
    assert.doesNotMatch(stdout, /extra/);
    assert.match((await run('config', FILE, '--skip-interpolation')).stdout, /nginx:\$\{TAG:-1\}/);
    const old = 'services: { web: { image: a, replicas: 2 } }';
    assert.match((await run('config', old)).stdout, /deploy:\n {6}replicas: 2\n/);
    await assert.rejects(run('diff', old), /is a cluster file; convert it to a Compose file/);
    await assert.rejects(run('config', 'services: ['), /compose.yaml is invalid\n.*:1:/);
  });
});
