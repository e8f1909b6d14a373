/** What a build's `.dockerignore` keeps out of its context. */
import { existsSync, readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import type { Recipe } from '../../../shared/stack/build.ts';

type Paths = Pick<Recipe, 'context' | 'dockerfile'>;

const WILDCARDS: Readonly<Record<string, string>> = {
  '**/': '(?:.*/)?',
  '**': '.*',
  '*': '[^/]*',
  '?': '[^/]',
};

export const ignoreFileOf = ({ context, dockerfile }: Paths): string | undefined =>
  [
    `${dockerfile ?? join(context, 'Dockerfile')}.dockerignore`,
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

function ruleOf(line: string): { readonly pattern: RegExp; readonly excludes: boolean } {
  const glob = posix.resolve('/', line.replace(/^!\s*/, '')).slice(1);
  const source = glob.replaceAll(
    /\*\*\/?|\[((?:\\.|[^\\\]])+)\]|\\?(.)/gu,
    (token, members: string | undefined, char: string) =>
      members === undefined ? (WILDCARDS[token] ?? RegExp.escape(char)) : classOf(members),
  );
  return { pattern: new RegExp(`^${source}(?:/|$)`, 'u'), excludes: !line.startsWith('!') };
}

/** The last line that matches a path, or a directory above it, decides. */
export function exclusionTest(recipe: Paths): (path: string) => boolean {
  const file = ignoreFileOf(recipe);
  const lines = file === undefined ? [] : readFileSync(file, 'utf8').split('\n');
  const rules = lines.filter((line) => !line.startsWith('#')).map((line) => ruleOf(line.trim()));
  return (path) => rules.findLast(({ pattern }) => pattern.test(path))?.excludes === true;
}
