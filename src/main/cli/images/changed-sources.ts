/** Which sources of a build have changed since the commit of a deployed image, according to Git (IMG48). */
import { basename, dirname, isAbsolute, join } from 'node:path';
import type { BuildOrigin } from '../../../shared/client/build-origin.ts';
import type { Recipe } from '../../../shared/stack/build.ts';
import { askGit, listFromGit } from '../git.ts';
import { exclusionTest } from './dockerignore.ts';

/** Relative to the directory. Undefined if it is in no repository that has the commit. */
async function changedIn(
  directory: string,
  path: string,
  { commit, dirty }: BuildOrigin,
): Promise<readonly string[] | undefined> {
  const verify = ['rev-parse', '--verify', '--quiet', `${commit}^{commit}`];
  if ((await askGit(directory, verify, { isTest: true })) === undefined) return undefined;
  // The uncommitted edits may be the deployed ones, so only later commits count then.
  const range = dirty ? [commit, 'HEAD'] : [commit];
  const diff = ['diff', '--name-only', '--no-renames', '--relative', '-z', ...range];
  return listFromGit(directory, [
    '--no-optional-locks',
    '--literal-pathspecs',
    ...diff,
    '--',
    path,
  ]);
}

/** The changed files that the build can read. Undefined if none has changed that Git knows of, but Git cannot know all. */
export async function changedSources(
  recipe: Recipe,
  origin: BuildOrigin | undefined,
): Promise<readonly string[] | undefined> {
  const { context, dockerfile = join(context, 'Dockerfile'), dockerfileInline } = recipe;
  if (origin === undefined || origin.commit === '' || !isAbsolute(context)) return undefined;
  const isExcluded = exclusionTest(recipe);
  const others = recipe.additionalContexts.map((each) => each.slice(each.indexOf('=') + 1));
  const lists = await Promise.all([
    changedIn(context, '.', origin).then((paths) =>
      paths?.filter((path) => path === '.dockerignore' || !isExcluded(path)),
    ),
    dockerfileInline === undefined
      ? changedIn(dirname(dockerfile), basename(dockerfile), origin)
      : [],
    ...others.map(async (other) => (isAbsolute(other) ? changedIn(other, '.', origin) : undefined)),
  ]);
  const changed = [...new Set(lists.flatMap((paths) => paths ?? []))];
  return changed.length === 0 && (origin.dirty || lists.includes(undefined)) ? undefined : changed;
}
