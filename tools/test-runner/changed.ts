/** `npm test -- --changed`: the tests that belong to what a branch has changed. */
import { globSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { testsOfAreas } from './areas.ts';
import { ROOT, stageOf } from './stages.ts';

const IMPORT = /(?:^(?:import|export) (?!type )[^;'"=]*|\bimport\(\s*)['"](\.[^'"]+)['"]/gm;

/** For each file, the files among `patterns` that import it or start it as a thread. */
export function importersAmong(patterns: readonly string[]): ReadonlyMap<string, string[]> {
  const importers = new Map<string, string[]>();
  for (const file of globSync(patterns, { cwd: ROOT })) {
    const text = readFileSync(join(ROOT, file), 'utf8');
    for (const [, target = ''] of text.matchAll(IMPORT))
      importers.getOrInsert(join(dirname(file), target), []).push(file);
    for (const [, pool] of text.matchAll(/\bworkerEntry\('(\w+)'/g))
      importers.getOrInsert(`src/workers/${pool}/entry.ts`, []).push(file);
  }
  return importers;
}

/** The paths and the files that import them, each with the length of its shortest chain of imports. */
export function importDistances(
  paths: readonly string[],
  importers: ReadonlyMap<string, readonly string[]>,
): ReadonlyMap<string, number> {
  const distances = new Map(paths.map((path) => [path, 0]));
  for (const [path, distance] of distances)
    for (const file of importers.get(path) ?? []) distances.getOrInsert(file, distance + 1);
  return distances;
}

const OUTSIDE_PRODUCT = [
  '{test,bench,tools}/**/*.ts',
  'src/**/testing/**/*.ts',
  'src/**/*.test.ts',
];

/** The nearest folder around a file of the source that has tests of its own. */
function testedFolderOf(path: string, tests: readonly string[]): string {
  const folder = dirname(path);
  const isTested = folder === '.' || tests.some((test) => dirname(test) === folder);
  return isTested ? folder : testedFolderOf(folder, tests);
}

/** The guides are the only text that a cluster runs. */
const affectsClusters = (path: string): boolean =>
  path.startsWith('docs/guides/') || !/\.(?:md|test\.ts)$/.test(path);

/** These check the repository as a whole, such as its layout and its manual. */
const isGeneral = (test: string): boolean => dirname(test) === 'test' && stageOf(test) === 'unit';

export function testsOfChanges(paths: readonly string[], tests: readonly string[]): string[] {
  const code = paths.filter(affectsClusters);
  const sources = code.filter((path) => path.startsWith('src/'));
  const folders = new Set(sources.map((path) => testedFolderOf(path, tests)));
  const importers = importDistances(paths, importersAmong(OUTSIDE_PRODUCT));
  const selected = new Set(testsOfAreas(code, tests)).union(importers);
  return tests.filter(
    (test) => selected.has(test) || folders.has(dirname(test)) || isGeneral(test),
  );
}

/** The arguments of `npm test` that `--changed` stands for. */
export function changedArguments(
  paths: readonly string[],
  tests: readonly string[],
): readonly string[] {
  const selected = testsOfChanges(paths, tests);
  const build = selected.some((test) => stageOf(test) === 'e2e') ? ['build'] : [];
  return ['types', 'lint', ...build, ...selected.map((test) => join(ROOT, test))];
}
