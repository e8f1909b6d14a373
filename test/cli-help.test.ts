/** The help texts follow the conventions, state the real defaults, and match docs/reference/cli.md. */
import assert from 'node:assert/strict';
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { Parser } from '@oclif/core';
import { splitAtArgument } from '../src/main/cli/flags/arguments.ts';
import { SETTINGS } from '../src/main/cli/service/settings.ts';
import { createdSpec } from '../src/main/cli/service/spec-of-flags.ts';
import { DAILY_COMMANDS, GROUPS } from '../src/main/cli/root-help.ts';
import { CLUSTER_DEFAULTS } from '../src/shared/model/cluster-defaults.ts';
import { withDefaults } from '../src/shared/model/services/service-defaults.ts';
import { shellWords } from '../src/shared/spec/syntax/words.ts';
import { visibleCommands } from '../tools/cli-reference/commands.ts';
import { VARIABLES } from '../tools/cli-reference/environment.ts';
import { cliReference, REFERENCE_PATH } from '../tools/cli-reference/page.ts';

const commands = await visibleCommands();

function flagsOf(command: string): ReadonlyMap<string, string> {
  const { flags } = commands.find(({ name }) => name === command) ?? assert.fail(command);
  return new Map(flags.map(([name, { description = '' }]) => [name, description]));
}

/** Summaries, and the texts of arguments and flags. */
const shortTexts = commands.flatMap(({ name, summary, args, flags }) => [
  { where: name, text: summary },
  ...[...args, ...flags].map(([key, { description = '' }]) => ({
    where: `${name}: ${key}`,
    text: description,
  })),
]);

const specWith = (flags: Readonly<Record<string, string>>) =>
  withDefaults(createdSpec(flags, { name: 'web', image: 'nginx', args: [], environmentFiles: [] }));

describe('help', () => {
  test('every visible top-level command and topic is in exactly one group', () => {
    const firstWords = new Set(commands.map(({ name }) => name.replace(/ .*/, '')));
    assert.deepEqual(
      Object.values(GROUPS).flat().toSorted(),
      [...firstWords].toSorted(),
      'update GROUPS in src/main/cli/root-help.ts',
    );
  });

  test('the daily commands are a dozen visible commands', () => {
    assert.equal(commands.filter(({ name }) => DAILY_COMMANDS.includes(name)).length, 12);
    assert.equal(DAILY_COMMANDS.length, 12);
  });

  test('every summary, argument and flag has a capitalized phrase without a final period', () => {
    assert.ok(shortTexts.length > 500);
    const wrong = shortTexts.filter(({ text }) => !/^[A-Z]\S* .*[^.\s]$/.test(text));
    assert.deepEqual(wrong, []);
  });

  test('descriptions are sentences', () => {
    const wrong = commands.filter(({ description }) => !/^(?:[A-Z].*\.)?$/s.test(description));
    assert.deepEqual(
      wrong.map(({ name }) => name),
      [],
    );
  });

  test('the update, rollback, restart, health and resource flags show a default', () => {
    const wrong = [...flagsOf('service create')].filter(
      ([name, text]) =>
        /^(?:update|rollback|restart|health|limit|reserve|stop|replicas)\b/.test(name) &&
        !/ \(default: .+\)$/.test(text),
    );
    assert.deepEqual(wrong, []);
  });

  test('passing the default that a service flag shows gives the same effective spec', () => {
    // An absent window, placement or endpoint equals an empty one, but is not written out.
    const base = { 'restart-window': '0s', 'replicas-max-per-node': '0', 'endpoint-mode': 'vip' };
    const shown = Object.entries(SETTINGS).flatMap(([name, { about }]) => {
      const value = /\(default: ([\w-]+)[;)]/.exec(about)?.[1];
      return value === undefined || value === 'none' ? [] : [[name, value] as const];
    });
    assert.ok(shown.length >= 20);
    for (const [name, value] of shown) {
      assert.deepEqual(specWith({ ...base, [name]: value }), specWith(base), `--${name} ${value}`);
    }
  });

  test('cluster update shows the settings of a new cluster', () => {
    const flags = flagsOf('cluster update');
    const initial = (name: string) => /\(initially (\w+)\)$/.exec(flags.get(name) ?? '')?.[1];
    assert.equal(initial('cert-expiry'), `${CLUSTER_DEFAULTS.nodeCertExpiryMs / 3_600_000}h`);
    assert.equal(initial('dispatcher-heartbeat'), `${CLUSTER_DEFAULTS.heartbeatMs / 1000}s`);
    assert.equal(initial('task-history-limit'), String(CLUSTER_DEFAULTS.taskHistory));
    assert.equal(initial('snapshot-interval'), String(CLUSTER_DEFAULTS.snapshotInterval));
  });

  test('service update has no parser defaults, which would overwrite stored settings', () => {
    const { flags } = commands.find(({ name }) => name === 'service update') ?? assert.fail();
    const names = flags.filter(([, flag]) => flag.default !== undefined).map(([name]) => name);
    assert.deepEqual(names, ['socket', 'timeout', 'yes']);
  });

  test('the main commands have examples', () => {
    const main = /^(?:up|down|manager|worker|service \w+|stack (?!ls)\w+|\w+ (?:create|update))$/;
    const wrong = commands.filter(({ name, examples }) => main.test(name) && examples.length === 0);
    assert.deepEqual(
      wrong.map(({ name }) => name),
      [],
    );
  });

  test('the flags of every example parse', async () => {
    for (const { name, examples, flags: list } of commands) {
      const flags = Object.fromEntries(list);
      for (const example of examples) {
        const [, rest] = example.split(`skein ${name}`);
        const words = shellWords((rest ?? assert.fail(example)).replace(/ [<>|] .*/, ''));
        const own = name === 'service create' ? splitAtArgument(words, flags).own : [...words];
        const { argv } = await Parser.parse(own, { flags, strict: false });
        assert.deepEqual(
          argv.filter((word) => /^-./.test(String(word))),
          [],
          example,
        );
      }
    }
  });
});

describe('docs/reference/cli.md', () => {
  test('is current', async () => {
    assert.ok(
      readFileSync(REFERENCE_PATH, 'utf8') === (await cliReference()),
      'docs/reference/cli.md is out of date: run "npm run docs:cli" and commit the result',
    );
  });

  test("lists every variable of Skein's that the code reads", () => {
    const root = join(import.meta.dirname, '..');
    const read = globSync('src/**/*.ts', { cwd: root })
      .filter((path) => !/\.test\.ts$|\/testing\//.test(path))
      .flatMap(
        (path) => readFileSync(join(root, path), 'utf8').match(/(?<=')SKEIN_\w+(?=')/g) ?? [],
      );
    // Skein sets this one itself, for oclif.
    const used = new Set(read).difference(new Set(['SKEIN_DISABLE_THEME']));
    const listed = new Set(Object.keys(VARIABLES).filter((name) => name.startsWith('SKEIN_')));
    assert.deepEqual(listed, used, 'update tools/cli-reference/environment.ts');
  });
});
