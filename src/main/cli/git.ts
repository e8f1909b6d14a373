/** Runs Git. A repository that Git cannot read is an error, because a deploy's checks depend on its answers (REM33). */
import { existsSync, realpathSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { run, RunError } from '../../shared/host/run.ts';
import { CommandError } from './command-error.ts';

const TIMEOUT_MS = 60_000;

/** Makes Git use the repository that `repositoryOf` finds, also with a hook's variables. */
const DISCOVERY = {
  GIT_DIR: undefined,
  GIT_WORK_TREE: undefined,
  GIT_INDEX_FILE: undefined,
  GIT_CEILING_DIRECTORIES: undefined,
  GIT_DISCOVERY_ACROSS_FILESYSTEM: '1',
};

const canEnter = (path: string): boolean => existsSync(`${path}/.`);

/** Where Git can run to answer for a path, which may be a file, missing, or another user's. */
export const nearestDirectory = (path: string): string =>
  canEnter(path) ? path : nearestDirectory(dirname(path));

/** The `.git` in or above a directory. */
export function repositoryOf(directory: string): string | undefined {
  if (!canEnter(directory)) return undefined;
  for (let at = realpathSync(directory); ; at = dirname(at)) {
    if (existsSync(join(at, '.git'))) return join(at, '.git');
    if (dirname(at) === at) return undefined;
  }
}

type Options = {
  readonly input?: string;
  /** Whether exit code 1 means "no". */
  readonly isTest?: boolean;
};

/** Returns the output. Undefined for "no", and outside a repository. @throws CommandError */
export async function askGit(
  cwd: string,
  args: readonly string[],
  { input = '', isTest = false }: Options = {},
): Promise<string | undefined> {
  const repository = repositoryOf(cwd);
  if (repository === undefined && process.env['GIT_DIR'] === undefined) return undefined;
  // A partial clone would fetch an unknown commit.
  const env = {
    ...process.env,
    ...(repository && DISCOVERY),
    ...(isTest && { GIT_NO_LAZY_FETCH: '1' }),
  };
  try {
    return await run('git', args, { cwd, env, input, timeoutMs: TIMEOUT_MS });
  } catch (error) {
    if (!(error instanceof RunError)) throw error;
    if (repository === undefined || (isTest && error.exitCode === 1)) return undefined;
    // Git's further lines have the remedy.
    const lines = `cannot read the Git repository ${repository}: ${error.message}`.split(/\n\s*/);
    throw new CommandError(lines.map((line, index) => (index === 0 ? line : `  ${line}`)));
  }
}

/** For a command with `-z`. */
export const listFromGit = async (
  ...question: Parameters<typeof askGit>
): Promise<readonly string[]> => (await askGit(...question))?.split('\0').slice(0, -1) ?? [];

/** False outside a repository. @throws CommandError */
export async function isTracked(file: string): Promise<boolean> {
  const question = ['--literal-pathspecs', 'ls-files', '-z', '--', basename(file)];
  return (await listFromGit(dirname(file), question)).length > 0;
}
