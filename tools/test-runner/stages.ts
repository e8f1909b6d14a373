/** The stages of the test suite, and which test files each one runs. */
import { globSync, readFileSync } from 'node:fs';
import { relative, resolve } from 'node:path';
import { isClientTest } from './client-files.ts';
import { isRequested, LONG_FILES } from './long-files.ts';
import { isSlow } from './times.ts';

export const ROOT: string = resolve(import.meta.dirname, '../..');

/** The stages that divide the test files among them. */
export type FileStage = 'unit' | 'smoke' | 'sim' | 'integration' | 'e2e';

/** In the order in which they run. */
export const STAGES: readonly Stage[] = [
  'install',
  'types',
  'lint',
  'unit',
  'smoke',
  'sim',
  'build',
  'integration',
  'e2e',
  'docker-20.10',
];
export type Stage = FileStage | 'install' | 'types' | 'lint' | 'build' | 'docker-20.10';

const QUICK: readonly Stage[] = ['types', 'lint', 'unit', 'smoke'];

/** The tests that run a second time on Docker 20.10: the executor, and networks across hosts. */
export const ON_OLD_DOCKER: readonly string[] = [
  'src/workers/tasks/executors/docker/docker.integration.test.ts',
  'src/workers/tasks/executors/docker/pauses.integration.test.ts',
  'src/workers/tasks/executors/docker/volumes/fences.integration.test.ts',
  'test/e2e/networks.test.ts',
];

/** A file's path decides its stage, so a new test needs no registration and cannot be left out. */
export function stageOf(file: string): FileStage {
  if (file.startsWith('test/e2e/')) return 'e2e';
  if (file.startsWith('test/sim/')) return 'sim';
  if (file.startsWith('test/smoke/')) return 'smoke';
  return file.endsWith('.integration.test.ts') ? 'integration' : 'unit';
}

/** Every test file of the repository, relative to its root. */
export function testFiles(): readonly string[] {
  const exclude = ['**/node_modules', 'dist', 'out'];
  return globSync('**/*.test.ts', { cwd: ROOT, exclude }).toSorted();
}

/** A stage with the files to run; `install`, `types`, `lint` and `build` have none. */
export type Step = { readonly stage: Stage; readonly files: readonly string[] };

export class UsageError extends Error {}

const isStage = (word: string): word is Stage => STAGES.some((stage) => stage === word);

/** The arguments that select tests across the stages. */
const SELECTIONS: ReadonlySet<string> = new Set(['--all', '--ci', 'long']);

const hasLongTests = (file: string): boolean =>
  LONG_FILES.has(file) ||
  /^import .*\/support\/long\.ts';$/m.test(readFileSync(resolve(ROOT, file), 'utf8'));

/**
 * What to run for the arguments of `npm test`.
 *
 * @param cwd the directory that paths in `args` are relative to
 * @throws UsageError if an argument is neither a selection, a stage, nor a path with tests
 */
export function planOf(args: readonly string[], files: readonly string[], cwd = ROOT): Step[] {
  const whole = new Set(args.length === 0 ? QUICK : args.filter(isStage));
  const [isAll, isCi, isLong] = [
    args.includes('--all'),
    args.includes('--ci'),
    args.includes('long'),
  ];
  if (isCi && (isAll || isLong)) {
    throw new UsageError('cannot combine --ci with --all or long: it leaves out the long stage');
  }
  if (isLong) whole.add('build');
  if (isAll || (isCi && args.length === 1)) {
    for (const stage of STAGES) if (stage !== 'install') whole.add(stage);
  }
  const paths = args.filter((word) => !SELECTIONS.has(word) && !isStage(word));
  const named = new Set(paths.flatMap((path) => filesAt(path, files, cwd)));
  const isWanted = (file: string): boolean => {
    if (args.length === 0 && stageOf(file) === 'unit' && isSlow(file)) return false;
    return !(isCi || args.length === 0) || !LONG_FILES.has(file) || isRequested(file);
  };
  return STAGES.flatMap((stage) => {
    const own = (
      stage === 'docker-20.10' ? ON_OLD_DOCKER : files.filter((f) => stageOf(f) === stage)
    ).filter(isWanted);
    if (whole.has(stage)) return [{ stage, files: own }];
    const some = own.filter(
      (file) => (named.has(file) && stageOf(file) === stage) || (isLong && hasLongTests(file)),
    );
    return some.length > 0 ? [{ stage, files: some }] : [];
  });
}

function filesAt(word: string, files: readonly string[], cwd: string): readonly string[] {
  if (word === 'client') return files.filter(isClientTest);
  const path = relative(ROOT, resolve(cwd, word));
  const found = files.filter((file) => path === '' || file === path || file.startsWith(`${path}/`));
  if (found.length > 0) return found;
  throw new UsageError(
    `cannot run "${word}": it is not a stage, a test file or a folder with tests.\n` +
      `Usage: npm test -- [--keep-going] [--verbose] [--seed N|random] [--all | --ci] [--changed] [STAGE... | PATH...]\nStages: ${STAGES.join(', ')}, long, client`,
  );
}
