/** Older clusters of `skein up` have their state beside the Compose file, where `COPY . .` would put it into an image. */
import { existsSync, lstatSync, readdirSync, readFileSync } from 'node:fs';
import { isAbsolute, join, matchesGlob } from 'node:path';
import type { Recipe } from '../../../shared/stack/build.ts';
import { ignoreFileOf } from './dockerignore.ts';

/** The usual patterns that exclude `.skein`. */
const EXCLUDES_STATE = /^\s*(?:\*\*\/|\.?\/)?(?:\.skein\*?|\.\*|\*\*?)(?:\/\*{0,2})?\s*$/;

/** Whether a line is an exception that could match something in `.skein`. */
function includesState(line: string): boolean {
  const [, first] = /^!\s*(?:\.?\/)*([^/]+)/.exec(line.trim()) ?? [];
  // Docker's wildcards also match a leading dot.
  return first !== undefined && (first.includes('**') || matchesGlob('_.skein', `_${first}`));
}

/** Docker ends lines only at LF, and the last line that matches decides. */
function ignoresState(text: string): boolean {
  const lines = text.split('\n');
  return (
    lines.findLastIndex((line) => EXCLUDES_STATE.test(line)) > lines.findLastIndex(includesState)
  );
}

/** Docker does not follow links, and newer clusters have only a link here. */
function mayHoldState(path: string): boolean {
  if (!existsSync(path) || !lstatSync(path).isDirectory()) return false;
  try {
    const entries = readdirSync(path, { withFileTypes: true });
    return entries.length === 0 || !entries.every((entry) => entry.isSymbolicLink());
  } catch {
    // It belongs to another user.
    return true;
  }
}

/** Empty if the context has no such state, or ignores it. */
export function contextWarning(recipe: Recipe): string {
  const { context } = recipe;
  if (!isAbsolute(context) || !mayHoldState(join(context, '.skein'))) return '';
  const general = join(context, '.dockerignore');
  const file = ignoreFileOf(recipe);
  if (file !== undefined && ignoresState(readFileSync(file, 'utf8'))) return '';
  return (
    'Warning: the build context contains .skein, which holds the keys and secrets of "skein up"; ' +
    `after any line with "!", add the line .skein to ${file ?? general}\n`
  );
}
