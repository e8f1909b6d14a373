import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { configuration } from './configuration.ts';
import { COMMANDS } from './index.ts';
import { DAILY_COMMANDS, GROUPS } from '../cli/root-help.ts';
import { SKEIN } from '../../../test/support/skein-command.ts';

const ENTRY = join(import.meta.dirname, '..', '..', '..', 'bin', 'skein.ts');

/** Prints what is loaded, one address a line. */
const REPORT = `data:text/javascript,
  import { registerHooks } from 'node:module';
  import { writeSync } from 'node:fs';
  registerHooks({ load: (url, context, next) => (writeSync(1, url + '\\n'), next(url, context)) });`;

async function commandsFor(...argv: readonly string[]): Promise<readonly string[]> {
  const { plugins } = await configuration(argv);
  return [...(plugins?.values() ?? [])].flatMap(({ commandIDs }) => commandIDs);
}

function loadedBy(...words: readonly string[]): string {
  const reported = spawnSync(process.execPath, ['--import', REPORT, ENTRY, ...words], {
    encoding: 'utf8',
  });
  assert.match(reported.stdout, /commands\/service\/ls\.ts/);
  return reported.stdout;
}

describe('what a run loads', () => {
  test('only the named command is loaded, except for help and unknown commands, which load all', async () => {
    const all = Object.keys(COMMANDS);
    assert.deepEqual(await commandsFor('service', 'ls', 'x'), ['service:ls']);
    assert.deepEqual(await commandsFor('service:ls'), ['service:ls']);
    assert.deepEqual(await commandsFor('down', 'service', 'ls'), ['down']);
    const create = ['service', 'create', 'busybox'];
    assert.deepEqual(await commandsFor(...create, '--', 'sh', '--help'), ['service:create']);
    for (const argv of [[], ['service'], ['--help'], ['service', 'ls', '--help'], ['servce']]) {
      assert.deepEqual(await commandsFor(...argv), all, argv.join(' '));
    }
  });

  test('neither a command that asks a manager nor help loads a part of one', () => {
    const parts = /.*(?:node_modules\/(?:lmdb|piscina|@grpc|dockerode|pino)|src\/workers)\/.*/g;
    assert.deepEqual(loadedBy('--help').match(parts), null);
    const list = loadedBy('service', 'ls', '--socket', '/nowhere/skein.sock');
    assert.deepEqual(list.match(parts), null);
    assert.deepEqual(list.match(/.*node_modules\/(?:yaml|semver)\/.*/g), null);
    assert.doesNotMatch(list, /root-help/);
  });
});

const printed = (...words: readonly string[]): string =>
  execFileSync(SKEIN, words, { encoding: 'utf8' });

describe('skein --help', () => {
  test('lists the daily commands first, then the groups, each entry with its summary', () => {
    const help = printed('--help');
    const sections = help
      .split('\n\n')
      .slice(3, -1)
      .map((block) => [
        block.split('\n')[0],
        block.match(/(?<=^ {2})\w.*?(?=(?: \.{3})? {2,}[A-Z])/gm),
      ]);
    assert.deepEqual(sections, [
      ['DAILY COMMANDS', DAILY_COMMANDS],
      ...Object.entries(GROUPS).map(([title, names]) => [title.toUpperCase(), names]),
    ]);
    assert.match(help, /^ {2}service \.{3} +Manage services$/m);
    assert.match(help, /^ {2}up +Run a local cluster/m);
  });

  test('with a topic or a command, shows only that', () => {
    assert.match(printed('--help', 'service'), /^Manage services\n[^]*\n {2}service scale /);
    assert.match(printed('service', 'update', '--help'), /^Update a service\n[^]*--image/);
  });
});

test("the error for a missing argument omits oclif's note on flags with several values", () => {
  const { stderr } = spawnSync(SKEIN, ['node', 'update'], { encoding: 'utf8' });
  assert.match(stderr, /^Error: Missing 1 required arg/);
  assert.doesNotMatch(stderr, /Note:|multiple|Alternatively/);
});
