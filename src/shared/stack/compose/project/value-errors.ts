/** Finds the values of a tree whose interpolation failed. */
import type { Problem, Tree } from '../../source/tree.ts';

/** Top-level extension keys other than `x-skein` are skipped: their values count only where an alias uses them. */
export function errorsIn(root: Tree): readonly Problem[] {
  const found: Problem[] = [];
  const visit = (tree: Tree): void => {
    if (tree.kind === 'list') for (const item of tree.items) visit(item);
    else if (tree.kind === 'entries') for (const { value } of tree.entries.values()) visit(value);
    else if (tree.kind === 'wrong' && tree.problem !== undefined) {
      found.push({ ...tree.place, text: tree.problem });
    }
  };
  if (root.kind !== 'entries') visit(root);
  else for (const [key, { value }] of root.entries) if (!isAside(key)) visit(value);
  return found;
}

export const isAside = (key: string): boolean => key.startsWith('x-') && key !== 'x-skein';
