/** Which files `npm test` runs for its arguments, and what it reports about them. */
import assert from 'node:assert/strict';
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { isRequested, LONG_FILES } from '../tools/test-runner/long-files.ts';
import { SLOW_FILES } from '../tools/test-runner/slow-files.ts';
import { ON_OLD_DOCKER, planOf, ROOT, testFiles, UsageError } from '../tools/test-runner/stages.ts';

const FILES = [
  'src/a/one.integration.test.ts',
  'src/a/one.test.ts',
  'src/ab/two.test.ts',
  'test/e2e/networks.test.ts',
  'test/sim/leader/seeds.test.ts',
  'test/smoke/up.test.ts',
];

const stagesOf = (...args: readonly string[]): readonly string[] =>
  planOf(args, FILES).map(({ stage }) => stage);

test('--all runs every test file of the repository in exactly one stage', () => {
  // Other extensions too: a file that the runner does not recognise would never run.
  const everyFile = globSync('{src,test,bench,tools,bin,examples}/**/*.{test,spec}.*', {
    cwd: ROOT,
    exclude: ['**/node_modules'],
  });
  assert.ok(everyFile.length > 400, 'the test files were not found');
  const planned = planOf(['--all'], testFiles())
    .filter(({ stage }) => stage !== 'docker-20.10')
    .flatMap(({ files }) => files);
  assert.deepEqual(planned.toSorted(), everyFile.toSorted());
  for (const file of ON_OLD_DOCKER) assert.ok(everyFile.includes(file), `${file} does not exist`);
});

const filesOf = (word: string): ReadonlySet<string> =>
  new Set(planOf([word], testFiles()).flatMap(({ files }) => files));

test('--ci runs every stage, and long runs the files with tests that it leaves out', () => {
  assert.deepEqual(stagesOf('--ci'), stagesOf('--all'));
  const leftOut = new Set([...LONG_FILES].filter((file) => !isRequested(file)));
  assert.deepEqual(filesOf('--all').difference(filesOf('--ci')), leftOut);
  const long = filesOf('long');
  assert.ok(long.isSupersetOf(LONG_FILES));
  assert.ok(long.has('test/e2e/cluster-upgrade.test.ts'));
  assert.ok(!long.has('test/test-runner.test.ts'));
  for (const word of ['--all', 'long']) assert.throws(() => stagesOf('--ci', word), UsageError);
});

test('CI runs the end-to-end tests that the manual lists for each feature', () => {
  const page = readFileSync(join(ROOT, 'docs/contributing/testing.md'), 'utf8');
  const table = /^\| feature \| files \|\n(?:\|.*\n)+/m.exec(page)?.[0] ?? assert.fail('no table');
  const names = table.match(/(?<=`)[\w./-]+(?=`[^|\n]*\|$)/gm) ?? assert.fail('no files');
  const listed = new Set(
    names.map((name) => (name.includes('/') ? name : `test/e2e/${name}.test.ts`)),
  );
  assert.deepEqual(listed.difference(filesOf('--ci')), new Set());
});

const unitFilesOf = (...args: readonly string[]): ReadonlySet<string> =>
  new Set(planOf(args, testFiles()).find(({ stage }) => stage === 'unit')?.files);

test('only a run without arguments leaves out the slow unit test files', () => {
  assert.deepEqual(unitFilesOf('unit').difference(unitFilesOf()), SLOW_FILES);
  assert.deepEqual(unitFilesOf(...SLOW_FILES), SLOW_FILES);
});

test('only the install stage installs, and only when it is named', () => {
  assert.deepEqual(stagesOf(), ['types', 'lint', 'unit', 'smoke']);
  const slow = ['sim', 'build', 'integration', 'e2e', 'docker-20.10'];
  assert.deepEqual(stagesOf('--all'), [...stagesOf(), ...slow]);
  assert.deepEqual(stagesOf('e2e', 'install'), ['install', 'e2e']);
});

test('a path selects the files at or below it, each in its own stage', () => {
  assert.deepEqual(planOf(['src/a/'], FILES), [
    { stage: 'unit', files: ['src/a/one.test.ts'] },
    { stage: 'integration', files: ['src/a/one.integration.test.ts'] },
  ]);
  assert.deepEqual(planOf(['networks.test.ts'], FILES, join(ROOT, 'test/e2e')), [
    { stage: 'e2e', files: ['test/e2e/networks.test.ts'] },
  ]);
});

test('an argument that selects nothing is an error', () => {
  for (const word of ['units', '--al', 'src/a/one.ts', 'docs']) {
    assert.throws(() => planOf([word], FILES), UsageError);
  }
});
