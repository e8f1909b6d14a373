/** Checks what the manual says about stack files against the reader. */
import assert from 'node:assert/strict';
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { type KeySupport, SERVICE_KEYS } from './compose/keys.ts';
import { fileKind } from './compose/kind.ts';
import { problemLines } from './problems.ts';
import { readDesired } from './read.ts';

const ROOT = join(import.meta.dirname, '../../..');

/** Every file that an example names exists, with content that is valid as a secret and as an env file. */
const context = {
  environment: {},
  readFile: (): Uint8Array => Buffer.from('DB_PASSWORD=1\n'),
  stored: 'ignored',
  // As for `skein deploy`, which has chosen a stack of `x-skein.stacks` before it reads the services.
  listed: { foreignEnvFiles: [] },
} as const;

/** The YAML blocks of a page that define services with images. Other blocks are fragments. */
function examplesIn(page: string): readonly { line: number; yaml: string }[] {
  const text = readFileSync(join(ROOT, page), 'utf8');
  return [...text.matchAll(/^( *)```ya?ml\n([^]*?)^\1```/gm)]
    .map(({ index, 1: indent = '', 2: block = '' }) => ({
      line: text.slice(0, index).split('\n').length,
      yaml: block.replaceAll(new RegExp(`^${indent}`, 'gm'), ''),
    }))
    .filter(({ yaml }) => /^services:/m.test(yaml) && yaml.includes('image:'));
}

test("the manual's Compose and cluster files are read without errors or warnings", async (t) => {
  const pages = globSync(['*.md', 'docs/**/*.md'], { cwd: ROOT }).toSorted();
  const kinds = new Set<string>();
  for (const page of pages) {
    for (const { line, yaml } of examplesIn(page)) {
      const source = { path: '/srv/shop/example.yaml', bytes: Buffer.from(yaml) };
      const kind = fileKind(source) ?? 'compose';
      kinds.add(kind);
      await t.test(`${page}:${line}`, () => {
        assert.deepEqual(problemLines(readDesired([source], context, kind).notes), []);
      });
    }
  }
  assert.deepEqual(kinds, new Set(['cluster', 'compose']));
});

/** A key's status and notes in docs/reference/compose.md. */
function cellsOf(support: KeySupport): readonly string[] {
  if (support.kind === 'needless') return ['Ignored', `No warning. ${support.why}`];
  if (support.kind === 'lost' || support.kind === 'refused') {
    const instead = support.instead.replace(/^./, (first) => first.toUpperCase());
    if (support.kind === 'lost') return ['Ignored', instead];
    return [
      'Refused',
      instead + (support.except ? `. \`${support.except.join()}\` is accepted` : ''),
    ];
  }
  return [support.differs ? 'Differs' : 'Supported', support.note ?? ''];
}

test('the Compose support table matches the keys that the reader knows', () => {
  const manual = readFileSync(join(ROOT, 'docs/reference/compose.md'), 'utf8');
  const [, table = ''] = manual.split('## Keys of a service\n');
  // Neighbouring keys with the same cells share a row.
  const rows = [...table.matchAll(/^\| (`[^|]+`) (\|.*)$/gm)].flatMap(([, keys = '', cells]) =>
    keys.split(', ').map((key) => `| ${key} ${cells}`),
  );
  const byKey = Object.entries(SERVICE_KEYS).toSorted(([a], [b]) => (a < b ? -1 : 1));
  assert.deepEqual(
    rows,
    byKey.map(([key, support]) => `| \`${key}\` | ${cellsOf(support).join(' | ')} |`),
  );
});
