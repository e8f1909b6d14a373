/** The name of a stack for which the command gives none. */
import { basename, dirname, resolve } from 'node:path';
import type { Outside } from '../../outside.ts';
import { withVariables } from '../../source/interpolation.ts';
import type { Tree } from '../../source/tree.ts';
import { entriesOf, wordOf } from '../trees.ts';

export const PROJECT_NAME = 'COMPOSE_PROJECT_NAME';

/**
 * The variable `COMPOSE_PROJECT_NAME`, the last `name` in the files, or the name of the first file's directory.
 *
 * @param files as parsed, before interpolation
 */
export function projectName(files: readonly Tree[], path: string, outside: Outside): string {
  const folder = basename(dirname(resolve(path))).toLowerCase();
  const plain = folder.replaceAll(/[^a-z0-9_-]/g, '').replace(/^[_-]+/, '');
  const names = files.map((file) => {
    const name = entriesOf(file).get('name')?.value;
    return (
      name && wordOf(withVariables(name, outside.variablesAt(name.place), { kept: new Set() }))
    );
  });
  return outside.valueOf(PROJECT_NAME) || names.findLast(Boolean) || plain || 'default';
}
