/** Relative links in Markdown files, and the manual's paths in messages and comments, lead somewhere. */
import assert from 'node:assert/strict';
import { existsSync, globSync, readFileSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { LABELS } from '../src/shared/model/labels/table.ts';

const ROOT = join(import.meta.dirname, '..');
const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8');

function filesMatching(...patterns: readonly string[]): string[] {
  return globSync(patterns, { cwd: ROOT }).filter((path) => statSync(join(ROOT, path)).isFile());
}

const withoutCodeBlocks = (page: string): string => page.replaceAll(/^ *```.*?^ *```$/gms, '');

/** The anchors that GitHub gives the headings of a page. Repeated ones are numbered. */
function anchorsOf(page: string): string[] {
  const counts = new Map<string, number>();
  return [...withoutCodeBlocks(page).matchAll(/^#{1,6} (.*)$/gm)].map(([, heading = '']) => {
    const text = heading.replaceAll(/\]\([^)]*\)/g, '').toLowerCase();
    const anchor = text.replaceAll(/[^\p{L}\p{N} _-]/gu, '').replaceAll(' ', '-');
    const count = counts.get(anchor) ?? 0;
    counts.set(anchor, count + 1);
    return count === 0 ? anchor : `${anchor}-${count}`;
  });
}

function relativeLinksOf(page: string): string[] {
  const prose = withoutCodeBlocks(page).replaceAll(/`[^`\n]*`/g, '');
  return [...prose.matchAll(/\]\(([^)\s]+)[^)]*\)|^\[[^\]]+\]: (\S+)/gm)]
    .map(([, inline, reference]) => inline ?? reference ?? '')
    .filter((target) => !/^[a-z]+:/.test(target));
}

/** @param target a path from the repository's root, with or without an anchor */
function resolves(target: string): boolean {
  const [path = '', anchor] = target.split('#');
  if (!existsSync(join(ROOT, path))) return false;
  return anchor === undefined || anchorsOf(read(path)).includes(anchor);
}

test('headings and links are found in prose, and not in code', () => {
  const page = [
    '# The `--force` flag, again',
    '## Limits',
    '## Limits',
    '```sh',
    '# a comment [a](in-block.md)',
    '```',
    '[`b`](b.md#c) ![d](d.svg "title") `[e](in-span.md)` [f](https://example.com)',
    '[g]: g.md',
  ].join('\n');
  assert.deepEqual(anchorsOf(page), ['the---force-flag-again', 'limits', 'limits-1']);
  assert.deepEqual(relativeLinksOf(page), ['b.md#c', 'd.svg', 'g.md']);
  const targets = ['README.md', 'README.md#skein', 'README.md#missing', 'missing.md'];
  assert.deepEqual(targets.map(resolves), [true, true, false, false]);
});

test('relative links and their anchors resolve in all Markdown files', () => {
  const pages = filesMatching(
    '*.md',
    '{.ci,.github,bench,bin,docs,examples,packaging,proto,src,test,tools}/**/*.md',
  );
  assert.ok(pages.includes('docs/install.md'));
  const broken = pages.flatMap((path) =>
    relativeLinksOf(read(path))
      .filter((link) => !resolves(link.startsWith('#') ? path + link : join(dirname(path), link)))
      .map((link) => `${path}: ${link}`),
  );
  assert.deepEqual(broken, []);
});

test("the links in the labels' meanings resolve from docs/reference", () => {
  const links = Object.values(LABELS).flatMap(({ meaning }) => relativeLinksOf(meaning));
  assert.ok(links.length > 0);
  assert.deepEqual(
    links.filter((link) => !resolves(join('docs/reference', link))),
    [],
  );
});

const PAGE_PATH = /\b(?:bench|docs|test)\/[\w/-]+\.(?:md|png|svg)(?:#[\w-]+)?/g;

test('pages and pictures that any file mentions exist', () => {
  const files = filesMatching(
    '{*.md,.gitattributes}',
    '{.ci,.github,bench,bin,docs,examples,packaging,proto,src,tools}/**',
    'test/**/*.{ts,md}',
  );
  const mentions = files.flatMap((path) =>
    [...read(path).matchAll(PAGE_PATH)].map(([page]) => ({ path, page })),
  );
  assert.ok(mentions.length > 0);
  assert.deepEqual(
    mentions.filter(({ page }) => !resolves(page)),
    [],
  );
});

test("the index links to every page of the manual, or CONTRIBUTING.md to a contributor's", () => {
  const linked = new Set([
    ...relativeLinksOf(read('docs/README.md')).map((link) => join('docs', link)),
    ...relativeLinksOf(read('CONTRIBUTING.md')).filter((link) =>
      link.startsWith('docs/contributing/'),
    ),
  ]);
  assert.ok(linked.has('CONTRIBUTING.md'));
  assert.deepEqual(
    filesMatching('docs/**/*.md').filter((path) => !linked.has(path)),
    ['docs/README.md'],
  );
});

test('every section of guarantees in SECURITY.md has tests, and they exist', () => {
  const page = read('docs/contributing/security-tests.md');
  assert.deepEqual(
    page.match(/(?<=^\| \[)Against [^\]]+(?=\].*\.test\.ts`)/gm),
    read('SECURITY.md').match(/(?<=^#### )Against .+/gm) ?? assert.fail(),
  );
  const cited = page.match(/(?<=`)[\w/.-]+\.test\.ts(?=`)/g) ?? assert.fail();
  assert.deepEqual(
    cited.filter((path) => !resolves(path)),
    [],
  );
});
