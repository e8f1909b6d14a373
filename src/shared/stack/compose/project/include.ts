/** The `include` key of a Compose file, and how included files are merged with the including one. */
import { type Budget, sizeOf } from '../../source/limits.ts';
import type { Entry, SourcePosition, Problem, Tree } from '../../source/tree.ts';
import { mergedEntry } from './merge.ts';
import { entriesAt, entriesOf, itemsOf, problemAt, withEntries, wordOf } from '../trees.ts';

/** Files that are read as one. */
export type Inclusion = {
  readonly place: SourcePosition;
  readonly paths: readonly string[];
  /** Where their relative paths start, if not in the first file's directory. */
  readonly folder: string | undefined;
  /** Files of variables, if not `.env` in that directory. */
  readonly variableFiles: readonly string[] | undefined;
};

const KEYS = ['path', 'project_directory', 'env_file'];

const wordsOf = (tree: Tree | undefined): readonly string[] =>
  itemsOf(tree).map((item) => wordOf(item) ?? '');

export function inclusionsOf(include: Tree, problems: Problem[]): readonly Inclusion[] {
  if (include.kind === 'entries') {
    problems.push(problemAt(include.place, '"include" must be a list; use "- path: FILE"'));
  }
  return itemsOf(include).map((item) => {
    const { place } = item;
    if (item.kind !== 'entries') {
      return { place, paths: wordsOf(item), folder: undefined, variableFiles: undefined };
    }
    for (const [key, entry] of item.entries) {
      if (KEYS.includes(key)) continue;
      problems.push(problemAt(entry.place, `unknown key "${key}"; valid keys: ${KEYS.join(', ')}`));
    }
    if (!item.entries.has('path')) problems.push(problemAt(place, '"path" is missing'));
    const files = wordsOf(item.entries.get('env_file')?.value);
    return {
      place,
      paths: wordsOf(item.entries.get('path')?.value),
      folder: wordOf(item.entries.get('project_directory')?.value),
      variableFiles: files.length === 0 ? undefined : files,
    };
  });
}

/** What an included file contributes. Its `name` and its `x-` keys are ignored. */
export const KINDS = ['services', 'networks', 'volumes', 'secrets', 'configs'];

type Included = { readonly tree: Tree; readonly place: SourcePosition };

/** As in Compose, the including file is merged over the first included one, and the result over the next. */
export function withIncluded(own: Tree, others: readonly Included[], budget: Budget): Tree {
  const sections = KINDS.flatMap((kind): (readonly [string, Entry])[] => {
    const section = entriesOf(own).get(kind);
    if (section !== undefined && !['entries', 'nothing'].includes(section.value.kind)) return [];
    const all = new Map<string, Entry>();
    const mine = entriesOf(section?.value);
    let first = section;
    for (const { tree, place } of others) {
      const found = entriesOf(tree).get(kind);
      if (found === undefined || found.value.kind === 'nothing') continue;
      // The reader reports a section of the wrong type.
      if (found.value.kind !== 'entries') return [[kind, found]];
      first ??= found;
      for (const [name, base] of found.value.entries) {
        const over = all.get(name) ?? mine.get(name);
        const isNew = over === undefined || over.value === base.value;
        budget.spend(place, { values: isNew ? 1 : sizeOf(base.value).values });
        all.set(name, isNew ? base : mergedEntry(base, over, `${kind}.*`));
      }
    }
    if (first === undefined || all.size === 0) return [];
    for (const [name, entry] of mine) if (!all.has(name)) all.set(name, entry);
    return [[kind, { ...first, value: entriesAt(first.value.place, all) }]];
  });
  return withEntries(own, sections);
}
