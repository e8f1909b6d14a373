/** The name of a stack for which the command gives none. */
import { basename, dirname, resolve } from 'node:path';
import type { Outside } from '../../outside.ts';
import { withVariables } from '../../source/interpolation.ts';
import type { Problem, Tree } from '../../source/tree.ts';
import { entriesOf, wordOf } from '../trees.ts';

export const PROJECT_NAME = 'COMPOSE_PROJECT_NAME';

/** The path of an open file, as a shell passes it for `<(...)`. */
const DESCRIPTOR = /^\/(?:dev\/stdin|(?:dev|proc\/[^/]+)\/fd\/\d+)$/;

/**
 * The variable `COMPOSE_PROJECT_NAME`, the last `name` in the files, or the name of the first file's directory.
 *
 * @param files as parsed, before interpolation
 * @param notes receives a warning if that directory is the same for every project
 */
export function projectName(
  files: readonly Tree[],
  path: string,
  outside: Outside,
  notes?: Problem[],
): string {
  const folder = basename(dirname(resolve(path))).toLowerCase();
  const plain = folder.replaceAll(/[^a-z0-9_-]/g, '').replace(/^[_-]+/, '');
  const names = files.map((file) => {
    const name = entriesOf(file).get('name')?.value;
    return (
      name && wordOf(withVariables(name, outside.variablesAt(name.place), { kept: new Set() }))
    );
  });
  const chosen = outside.valueOf(PROJECT_NAME) || names.findLast(Boolean);
  if (chosen) return chosen;
  if (DESCRIPTOR.test(path)) {
    const text = `the stack is named "${plain}" after this path, so another project that is deployed this way replaces it; set "name" in the file`;
    notes?.push({ file: path, line: 1, column: 1, text });
  }
  return plain || 'default';
}
