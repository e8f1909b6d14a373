/** What a Compose file includes, and how that stands beside its own. */
import type { Entry, Problem, Tree } from '../source/tree.ts';
import { entriesAt, entriesOf, itemsOf, problemAt, withEntries, wordOf } from './trees.ts';

/** Files that are read as one. */
export type Inclusion = {
  readonly paths: readonly Tree[];
  /** Where their paths count from, if not from the first one's folder. */
  readonly folder: string | undefined;
  /** Files of variables, if not `.env` in that folder. */
  readonly variableFiles: readonly Tree[] | undefined;
};

const KEYS = ['path', 'project_directory', 'env_file'];

export function inclusionsOf(include: Tree, problems: Problem[]): readonly Inclusion[] {
  return itemsOf(include).map((item) => {
    if (item.kind !== 'entries') {
      return { paths: [item], folder: undefined, variableFiles: undefined };
    }
    for (const [key, { place }] of item.entries) {
      if (KEYS.includes(key)) continue;
      problems.push(problemAt(place, `unknown key "${key}"; known are ${KEYS.join(', ')}`));
    }
    const files = item.entries.get('env_file')?.value;
    return {
      paths: itemsOf(item.entries.get('path')?.value),
      folder: wordOf(item.entries.get('project_directory')?.value),
      variableFiles: files && itemsOf(files),
    };
  });
}

const KINDS = ['services', 'networks', 'volumes', 'secrets', 'configs'];

/**
 * The later file with what the others declare. The same name for two things is a problem: nothing tells which
 * is meant.
 */
export function joined(one: Tree, other: Tree, problems: Problem[]): Tree {
  const kinds = KINDS.flatMap((kind): (readonly [string, Entry])[] => {
    const [before, after] = [entriesOf(one).get(kind), entriesOf(other).get(kind)];
    if (before?.value.kind !== 'entries') return [];
    if (after === undefined || after.value.kind === 'nothing') return [[kind, before]];
    if (after.value.kind !== 'entries') return [];
    for (const [name, { place, value }] of after.value.entries) {
      const taken = before.value.entries.get(name);
      if (taken === undefined || isSame(taken.value, value)) continue;
      const { file, line } = taken.place;
      const text =
        `"${name}" is included from ${file}:${line} already; give one of them another name, ` +
        'or change it in a further file: -c FILE -c CHANGES';
      problems.push(problemAt(place, text));
    }
    const value = entriesAt(after.value.place, [...before.value.entries, ...after.value.entries]);
    return [[kind, { ...after, value }]];
  });
  return withEntries(other, kinds);
}

/** Whether both say the same, wherever they stand. */
function isSame(one: Tree, other: Tree): boolean {
  if (one.kind === 'text') return other.kind === 'text' && one.text === other.text;
  if (one.kind === 'list') {
    const others = other.kind === 'list' ? other.items : undefined;
    if (others?.length !== one.items.length) return false;
    return one.items.every((item, at) => others[at] !== undefined && isSame(item, others[at]));
  }
  if (one.kind !== 'entries' || other.kind !== 'entries') return one.kind === other.kind;
  if (one.entries.size !== other.entries.size) return false;
  return [...one.entries].every(([key, { value }]) => {
    const found = other.entries.get(key);
    return found !== undefined && isSame(value, found.value);
  });
}
