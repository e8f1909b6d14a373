/** What a build's `.dockerignore` keeps out of its context. */
import { existsSync, readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import type { Recipe } from '../../../shared/stack/build.ts';

const WILDCARDS: Readonly<Record<string, string>> = {
  '**/': '(?:.*/)?',
  '**': '.*',
  '*': '[^/]*',
  '?': '[^/]',
};

export const ignoreFileOf = ({ context, dockerfile }: Recipe): string | undefined =>
  [
    `${dockerfile ?? join(context, 'Dockerfile')}.dockerignore`,
    join(context, '.dockerignore'),
  ].find((path) => existsSync(path));

function ruleOf(line: string): { readonly pattern: RegExp; readonly excludes: boolean } {
  const glob = posix.resolve('/', line.replace(/^!\s*/, '')).slice(1);
  const source = glob.replaceAll(
    /\*\*\/?|(\[\^?[\w.-]+\])|\\?./g,
    (token, range?: string) => range ?? WILDCARDS[token] ?? RegExp.escape(token.slice(-1)),
  );
  return { pattern: new RegExp(`^${source}(?:/|$)`), excludes: !line.startsWith('!') };
}

/** The last line that matches a path, or a directory above it, decides. */
export function exclusionTest(recipe: Recipe): (path: string) => boolean {
  const file = ignoreFileOf(recipe);
  const lines = file === undefined ? [] : readFileSync(file, 'utf8').split('\n');
  const rules = lines.filter((line) => !line.startsWith('#')).map((line) => ruleOf(line.trim()));
  return (path) => rules.findLast(({ pattern }) => pattern.test(path))?.excludes === true;
}
