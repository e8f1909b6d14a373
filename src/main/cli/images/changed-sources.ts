/**
 * What a build reads that differs from the commit of a deployed image, according to Git (IMG48).
 *
 * Git cannot say that the image will change: the image may have been built with the same edits, and keeps its commit
 * while builds give the same result. A fingerprint of the sources would be exact, but keeping it current would make a
 * change of every deploy that builds the same image, and it would let viewers guess build arguments.
 */
import { readFile } from 'node:fs/promises';
import { basename, dirname, isAbsolute, join } from 'node:path';
import { parseAllDocuments } from 'yaml';
import { deepEqual } from '../../../shared/kit/deep-equal.ts';
import type { Build } from '../../../shared/stack/build.ts';
import { askGit, listFromGit, repositoryOf } from '../git.ts';
import { exclusionTest } from './dockerignore.ts';

const has = async (directory: string, object: string): Promise<boolean> =>
  (await askGit(directory, ['rev-parse', '--verify', '--quiet', object], { isTest: true })) !==
  undefined;

/** Relative to the directory. Undefined if it is in no repository that has the commit. */
async function changedIn(
  directory: string,
  path: string,
  commit: string,
): Promise<readonly string[] | undefined> {
  if (!(await has(directory, `${commit}^{commit}`))) return undefined;
  const list = (...args: string[]) =>
    listFromGit(directory, ['--no-optional-locks', '--literal-pathspecs', ...args, '--', path]);
  return [
    ...(await list('diff', '--name-only', '--no-renames', '--relative', '-z', commit)),
    ...(await list('ls-files', '--others', '--exclude-standard', '-z')),
  ];
}

/** The service's `build`, or those of all services if the file lacks it, as the file of an `extends` does. */
function buildsIn(text: string, key: string): unknown {
  return parseAllDocuments(text, { merge: true, logLevel: 'silent' }).map((document) => {
    const services: Record<string, { build?: unknown } | null> =
      document.toJS({ maxAliasCount: -1 })?.services ?? {};
    return services[key]?.build ?? Object.values(services).flatMap((each) => each?.build ?? []);
  });
}

/** Other edits of a Compose file do not count: they would announce a rebuild until the image next changes. */
async function hasOtherBuild(file: string, key: string, commit: string): Promise<boolean> {
  const [directory, old] = [dirname(file), `${commit}:./${basename(file)}`];
  if (!(await changedIn(directory, basename(file), commit))?.length) return false;
  if (!(await has(directory, old))) return true;
  const before = (await askGit(directory, ['cat-file', 'blob', old])) ?? '';
  const now = buildsIn(await readFile(file, 'utf8'), key);
  try {
    return !deepEqual(buildsIn(before, key), now);
  } catch {
    // The committed version has an invalid alias or merge key, which an edit has fixed since.
    return true;
  }
}

type Changes = {
  readonly changed: readonly string[];
  /** False if some contexts are outside the repository. */
  readonly isComplete: boolean;
};

export async function changedSources(
  { recipe, written }: Build,
  commit: string,
): Promise<Changes | 'unknown-commit'> {
  const { context, dockerfile = join(context, 'Dockerfile'), dockerfileInline } = recipe;
  if (commit === '' || !isAbsolute(context) || repositoryOf(context) === undefined)
    return { changed: [], isComplete: false };
  const own = await changedIn(context, '.', commit);
  if (own === undefined) return 'unknown-commit';
  const isExcluded = exclusionTest(recipe);
  const others = recipe.additionalContexts.map((each) => each.slice(each.indexOf('=') + 1));
  const lists = await Promise.all([
    dockerfileInline === undefined
      ? changedIn(dirname(dockerfile), basename(dockerfile), commit)
      : Promise.resolve([]),
    ...others.map(async (other) => (isAbsolute(other) ? changedIn(other, '.', commit) : undefined)),
    ...written.files.map(async (file) =>
      (await hasOtherBuild(file, written.key, commit)) ? [`"build" in ${basename(file)}`] : [],
    ),
  ]);
  const sent = own.filter((path) => path === '.dockerignore' || !isExcluded(path));
  const changed = [...new Set([...sent, ...lists.flatMap((paths) => paths ?? [])])];
  return { changed, isComplete: !lists.includes(undefined) };
}
