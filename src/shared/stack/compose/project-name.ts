/** What a stack is called when nobody says it, and how variables are written in its file. */
import { basename, dirname, resolve } from 'node:path';
import type { Variables } from '../source/interpolation.ts';
import type { Tree } from '../source/tree.ts';
import { textOf } from './trees.ts';

/** `$NAME` is a variable too, and one that is not set is empty. */
export const COMPOSE_VARIABLES: Omit<Variables, 'valueOf'> = {
  missing: () => '',
  hasShortForm: true,
};

/** As the environment says, the file's `name`, or that of the folder that it stands in. */
export function projectName(tree: Tree, path: string, { valueOf }: Variables): string {
  const folder = basename(dirname(resolve(path))).toLowerCase();
  const plain = folder.replaceAll(/[^a-z0-9_-]/g, '').replace(/^[_-]+/, '');
  const named = valueOf('COMPOSE_PROJECT_NAME') || textOf(tree, 'name');
  return named ?? (plain === '' ? 'default' : plain);
}
