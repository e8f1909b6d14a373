/** Which files `npm test` runs for its arguments, and what it reports about them. */
import assert from 'node:assert/strict';
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { AREAS, patternsOf } from '../tools/test-runner/areas.ts';
import { testsOfChanges } from '../tools/test-runner/changed.ts';
import { isRequested, LONG_FILES } from '../tools/test-runner/long-files.ts';
import { ON_OLD_DOCKER, planOf, ROOT, testFiles, UsageError } from '../tools/test-runner/stages.ts';
import { isSlow } from '../tools/test-runner/times.ts';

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
  const slow = new Set([...unitFilesOf('--ci')].filter(isSlow));
  assert.notEqual(slow.size, 0);
  assert.deepEqual(unitFilesOf('--ci').difference(unitFilesOf()), slow);
  assert.deepEqual(unitFilesOf(...slow), slow);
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

const find = (patterns: string | readonly string[]) => globSync(patterns, { cwd: ROOT });

test('each simulation and end-to-end test is in an area, and the areas name only what exists', () => {
  const patterns = AREAS.flatMap(patternsOf);
  assert.deepEqual(new Set(find(patterns)), new Set(find('test/{e2e,sim}/**/*.test.ts')));
  for (const pattern of patterns) assert.notDeepEqual(find(pattern), [], pattern);
  const names = new Set(find(['*', '{src,test,tools}/**']).flatMap((path) => path.split('/')));
  const named = new Set(AREAS.flatMap(({ folders }) => folders.split(' ')));
  assert.deepEqual(named.difference(names), new Set());
});

test('a change selects the tests of its folder, of its area, and those that import it', () => {
  const files = testFiles();
  const general = testsOfChanges(['docs/data/volumes.md'], files);
  assert.ok(general.includes('test/manual-links.test.ts'));
  assert.ok(!general.some((file) => file.startsWith('test/e2e/')));
  const ownTests = (path: string) =>
    testsOfChanges([path], files).filter((file) => !general.includes(file));
  const ofMesh = ownTests('src/main/network/mesh/removed.ts');
  assert.ok(ofMesh.includes('src/main/network/mesh/network-sync.test.ts'));
  assert.ok(ofMesh.includes('test/e2e/virtual-ip-updates.test.ts'));
  assert.ok(!ofMesh.includes('test/e2e/volume-backups.test.ts'));
  assert.ok(ownTests('test/support/ssh-hosts.ts').includes('test/e2e/guides.test.ts'));
  assert.deepEqual(ownTests('test/e2e/kill.test.ts'), ['test/e2e/kill.test.ts']);
});
