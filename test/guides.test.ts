/** The guides' commands parse, and their Compose blocks add up to one project. test/e2e/guides.test.ts runs them. */
import assert from 'node:assert/strict';
import { globSync, readFileSync } from 'node:fs';
import { test } from 'node:test';
import { type Command, Parser } from '@oclif/core';
import { parseDocument } from 'yaml';
import { readServersFile } from '../src/main/cli/cluster-file/file.ts';
import { splitCommand } from '../src/main/cli/exec/attach.ts';
import { COMMANDS } from '../src/main/commands/index.ts';
import { shellWords } from '../src/shared/spec/syntax/words.ts';
import { problemLines } from '../src/shared/stack/problems.ts';
import { readDesired } from '../src/shared/stack/read.ts';
import { StoredVariables } from '../src/shared/stack/stored-variables.ts';
import { ComposeFiles } from './support/guides/compose-files.ts';
import { GUIDES, stepsIn, stepsToRun } from './support/guides/pages.ts';
import { MIGRATION } from './support/guides/previews.ts';

const read = (path: string): string => readFileSync(path, 'utf8');

/** The `skein` commands in blocks and code spans, without sample outputs, comments and redirections. */
const commandsIn = (page: string): readonly string[] =>
  (
    page
      .replaceAll(/```text\n[^]*?```/g, '')
      .match(/(?<=^ *(?:ssh \S+ |SKEIN_SOCKET=\S+ |[^`\n]* \| )?|`)skein [a-z][^`\n]*/gm) ?? []
  ).map((line) => line.replace(/ +[#<>|] .*/, '').replace('NUMBER', '1'));

const yamlIn = (page: string): readonly string[] => page.match(/(?<=```yaml\n)[^`]+/g) ?? [];

async function parse(line: string): Promise<void> {
  const words = shellWords(line).slice(1);
  const path = `${words.join(':')}:`;
  if (Object.keys(COMMANDS).some((id) => id.startsWith(path))) return; // A topic, such as "skein stack".
  const [id, load] =
    Object.entries(COMMANDS).find(([name]) => path.startsWith(`${name}:`)) ??
    assert.fail('unknown command');
  const command: Command.Class = await load();
  const flags = { ...command.baseFlags, ...command.flags };
  const rest = words.slice(id.split(':').length);
  const own = id === 'exec' || id === 'run' ? splitCommand(rest, flags).own : rest;
  await Parser.parse(own, { flags, args: command.args, strict: command.strict });
}

/** The warnings of files that are merged in order. Errors are thrown. */
function notesOf(files: readonly string[]): readonly string[] {
  const [first = assert.fail(), ...rest] = files.map((text, at) => ({
    path: `/shop/${at}.yaml`,
    bytes: Buffer.from(text),
  }));
  const stored = new StoredVariables({
    stack: 'shop',
    values: new Map([['DB_PASSWORD', 'example']]),
  });
  const readFile = (path: string): Buffer =>
    path.endsWith('/compose.yaml') ? first.bytes : Buffer.from('DB_PASSWORD=example\n');
  const context = { environment: {}, readFile, stored };
  const listed = { foreignEnvFiles: [] };
  return problemLines(readDesired([first, ...rest], { ...context, listed }, 'compose').notes);
}

test('a wrong command, flag, argument or key is noticed', async () => {
  await assert.rejects(parse('skein stack ship'), /unknown command/);
  await assert.rejects(parse('skein logs --last web'), /Nonexistent flag/);
  await assert.rejects(parse('skein run --remove web -- ls'), /Nonexistent flag/);
  await assert.rejects(parse('skein node add'), /Missing 1 required arg/);
  assert.throws(() => notesOf(['services: { web: { build: ., rotes: [] } }']), /unknown key/);
  assert.notDeepEqual(notesOf(['services: { web: { build: ., uts: host } }']), []);
});

const REFERENCE = ['ci', 'moving', 'troubleshooting'].map(
  (topic) => `docs/reference/${topic}-rules.md`,
);

for (const path of [
  'README.md',
  ...globSync('docs/guides/*.md'),
  'docs/operate/access.md',
  ...REFERENCE,
]) {
  test(`the commands in ${path} parse`, async () => {
    const page = read(path);
    const commands = commandsIn(page);
    assert.notEqual(commands.length, 0);
    for (const line of commands) await assert.doesNotReject(parse(line), line);
  });
}

test('the index has every guide, and each block is run or listed with a reason', () => {
  const paths = GUIDES.map((name) => `docs/guides/${name}.md`);
  assert.deepEqual(paths.toSorted(), globSync('docs/guides/*.md').toSorted());
  for (const name of GUIDES) assert.doesNotThrow(() => stepsToRun(name), name);
  for (const kind of ['', 'bash', 'text'])
    assert.throws(() => stepsIn(['```' + kind, 'skein deploy', '```'].join('\n')), /neither/);
});

/** Applies the page's blocks. After each, compose.yaml must load alone, and with the project's other files. */
function grow(files: ComposeFiles, blocks: readonly string[]): void {
  for (const block of blocks) {
    files.apply(block);
    const texts = [...files.texts.values()];
    assert.deepEqual([...notesOf(texts.slice(0, 1)), ...notesOf(texts)], [], block);
  }
}

const blocksOf = (guide: string): readonly string[] =>
  stepsToRun(guide).flatMap(({ kind, text }) => (kind === 'compose' ? text : []));

function routeOptions(file: string): object {
  const [route] = parseDocument(file).toJS().services.web['x-skein'].routes;
  return typeof route === 'string' ? {} : { ...route, host: undefined };
}

test('the files of the README and of the existing Compose project load', () => {
  const [cluster = '', ...compose] = yamlIn(read('README.md'));
  assert.equal(readServersFile(Buffer.from(cluster), 'cluster.yaml').servers.length, 1);
  grow(new ComposeFiles(), compose);
  grow(new ComposeFiles(), blocksOf('compose-project'));
});

test("examples/cluster.yaml loads, and is the production guide's file", () => {
  const path = 'examples/cluster.yaml';
  assert.equal(stepsToRun('production').find(({ kind }) => kind === 'cluster')?.text, read(path));
  assert.equal(readServersFile(readFileSync(path), path).servers.length, 3);
});

/** No later guide continues with their files. */
const SIDE_GUIDES = ['previews', 'compose-project'];

test("the previews' files load, and their guide is short", () => {
  const files = new ComposeFiles();
  grow(files, [...['database', 'ci'].flatMap(blocksOf), MIGRATION]);
  grow(files, blocksOf('previews'));
  assert.ok(read('docs/guides/previews.md').split(/\s+/).length <= 600);
});

test("the shop's files load at each step, and staging keeps the options of the route", () => {
  const files = new ComposeFiles();
  for (const name of GUIDES.filter((guide) => !SIDE_GUIDES.includes(guide))) {
    grow(files, blocksOf(name));
    const [production, staging = production] = [...files.texts.values()].map(routeOptions);
    assert.partialDeepStrictEqual(staging, production, name);
  }
});

test('a whole file that drops the setting of an earlier guide is noticed', () => {
  const files = new ComposeFiles();
  const whole = '# compose.yaml\nservices: { web: { build: . } }';
  files.apply(whole);
  files.apply('services: { web: { deploy: { replicas: 2 } } }');
  assert.throws(() => files.apply(whole), /replicas/);
});
