/** The README stays short, the guides' commands parse, and their Compose files load. */
import assert from 'node:assert/strict';
import { globSync, readFileSync } from 'node:fs';
import { test } from 'node:test';
import { type Command, Parser } from '@oclif/core';
import { splitCommand } from '../src/main/cli/exec/attach.ts';
import { COMMANDS } from '../src/main/commands/index.ts';
import { shellWords } from '../src/shared/spec/syntax/words.ts';
import { problemLines } from '../src/shared/stack/problems.ts';
import { readDesired } from '../src/shared/stack/read.ts';

const MAX_WORDS = 1200;
const read = (path: string): string => readFileSync(path, 'utf8');

/** The `skein` commands in blocks and code spans, without comments and redirections. */
const commandsIn = (page: string): readonly string[] =>
  (page.match(/(?<=^ *(?:ssh \S+ )?|`)skein [a-z][^`\n]*/gm) ?? []).map((line) =>
    line.replace(/ +[#<>] .*/, ''),
  );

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
  const context = { environment: {}, readFile: () => Buffer.from('DB_PASSWORD=example\n') };
  return problemLines(readDesired([first, ...rest], context, 'compose').notes);
}

test('a wrong command, flag, argument or key is noticed', async () => {
  await assert.rejects(parse('skein stack ship'), /unknown command/);
  await assert.rejects(parse('skein logs --last web'), /Nonexistent flag/);
  await assert.rejects(parse('skein run --remove web -- ls'), /Nonexistent flag/);
  await assert.rejects(parse('skein node add'), /Missing 1 required arg/);
  assert.throws(() => notesOf(['services: { web: { build: ., rotes: [] } }']), /unknown key/);
  assert.notDeepEqual(notesOf(['services: { web: { build: ., uts: host } }']), []);
});

test('the README stays short', () => {
  const { length } = read('README.md').trim().split(/\s+/);
  assert.ok(length < MAX_WORDS, `${length} words`);
});

/** A block without the comment `# compose.yaml` changes this file. Routes are replaced, not merged. */
const [shop = ''] = yamlIn(read('docs/guides/database.md'));

for (const path of ['README.md', ...globSync('docs/guides/*.md')]) {
  test(path, async () => {
    const page = read(path);
    const commands = commandsIn(page);
    assert.notEqual(commands.length, 0);
    for (const line of commands) await assert.doesNotReject(parse(line), line);
    for (const yaml of yamlIn(page)) {
      const isWhole = yaml.startsWith('# compose.yaml');
      const files = isWhole ? [yaml] : [shop, yaml.replace(/routes:(?! !)/, 'routes: !override')];
      assert.deepEqual(notesOf(files), [], yaml);
    }
  });
}
