/** What a build's `.dockerignore` keeps out of its context. */
import { existsSync, readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import type { Recipe } from '../../../shared/stack/build.ts';

type Paths = Pick<Recipe, 'context' | 'dockerfile'> & Partial<Pick<Recipe, 'dockerfileInline'>>;

const WILDCARDS: Readonly<Record<string, string>> = {
  '**/': '(?:.*/)?',
  '**': '.*',
  '*': '[^/]*',
  '?': '[^/]',
};

export const ignoreFileOf = ({
  context,
  dockerfile,
  dockerfileInline,
}: Paths): string | undefined =>
  [
    ...(dockerfileInline === undefined
      ? [`${dockerfile ?? join(context, 'Dockerfile')}.dockerignore`]
      : []),
    join(context, '.dockerignore'),
  ].find((path) => existsSync(path));

/** Translates what is between brackets: characters and ranges, which a leading `^` negates. */
function classOf(members: string): string {
  const source = members.replaceAll(
    /^\^|\\?(.)(?:-\\?(.))?/gu,
    (negation, from?: string, to = from) => {
      if (from === undefined) return negation;
      // A reversed range would be a syntax error.
      return from > to ? '' : `${RegExp.escape(from)}-${RegExp.escape(to)}`;
    },
  );
  return `[${source}]`;
}

/** Matches the paths that the glob names, and everything below them. */
export function patternOf(glob: string): RegExp {
  // Before more of a name, `**` stands for whole directories, except in a plain suffix such as `**.log`.
  const whole = /^\*\*[^*?[\\]*$/.test(glob) ? glob : glob.replaceAll(/\*\*(?=[^/])/g, '**/');
  const source = whole.replaceAll(
    /\*\*\/?|\[((?:\\.|[^\\\]])+)\]|\\?(.)/gu,
    (token, members: string | undefined, char: string) =>
      members === undefined ? (WILDCARDS[token] ?? RegExp.escape(char)) : classOf(members),
  );
  return new RegExp(`^${source}(?:/|$)`, 'u');
}

function ruleOf(line: string): { readonly pattern: RegExp; readonly excludes: boolean } {
  const glob = posix.normalize(line.replace(/^!\s*/, '')).replaceAll(/^\/|\/$/g, '');
  return { pattern: patternOf(glob), excludes: !line.startsWith('!') };
}

/** The lines of a refusal that say how to exclude these paths. */
export const ignoreAdvice = (recipe: Paths, paths: readonly string[]): readonly string[] => [
  `  Add ${paths.length === 1 ? 'this line' : 'these lines'} to the end of ${ignoreFileOf(recipe) ?? join(recipe.context, '.dockerignore')}:`,
  ...paths.map((path) => `    ${path.replaceAll(/^[#!]|[*?[\\]/g, '\\$&')}`),
];

/** The last line that matches a path, or a directory above it, decides. */
export function exclusionTest(recipe: Paths): (path: string) => boolean {
  const file = ignoreFileOf(recipe);
  const lines = file === undefined ? [] : readFileSync(file, 'utf8').split('\n');
  const rules = lines.filter((line) => !line.startsWith('#')).map((line) => ruleOf(line.trim()));
  return (path) => rules.findLast(({ pattern }) => pattern.test(path))?.excludes === true;
}
