/** `x-skein.variables`, which is read before any variable is. */
import type { Outside } from '../../outside.ts';
import { withVariables } from '../../source/interpolation.ts';
import { type Problem, type Tree, treeAt } from '../../source/tree.ts';
import { entriesOf, itemsOf, problemAt, textOf, wordOf } from '../trees.ts';

const SELECTING_KEYS = [['name'], ['x-skein', 'context']];

export const variablesKeyIn = (file: Tree): Tree | undefined =>
  treeAt(file, ['x-skein', 'variables']);

/**
 * Makes the stored variables replace `.env`, if a file asks for that.
 *
 * @param files as parsed, before interpolation
 * @returns the errors that leave the stack or its variables in doubt
 */
export function applyVariablesKey(files: readonly Tree[], outside: Outside): readonly Problem[] {
  const keys = files.flatMap((file) => variablesKeyIn(file) ?? []);
  const [first] = keys;
  if (first === undefined) return [];
  const wrong = keys.find((key) => wordOf(key) !== 'cluster');
  if (wrong !== undefined)
    return [problemAt(wrong.place, 'x-skein.variables: expected the word "cluster"')];
  if (!outside.useStored()) {
    const text = 'x-skein.variables: stored variables cannot be read here; use "skein deploy"';
    return [problemAt(first.place, text)];
  }
  return files
    .flatMap((file) => SELECTING_KEYS.flatMap((path) => treeAt(file, path) ?? []))
    .flatMap((text) =>
      unavailableIn(text, outside).map((name) =>
        problemAt(
          text.place,
          `the stack's name and context cannot depend on ${name} from .env or from the stored variables; ` +
            'set it in the shell or with --env-file',
        ),
      ),
    );
}

function unavailableIn(text: Tree, outside: Outside): readonly string[] {
  const names = new Set<string>();
  const valueOf = (name: string): string | undefined => {
    if (!outside.selectsWith(name)) names.add(name);
    return outside.valueOf(name);
  };
  withVariables(text, { valueOf, missing: () => '', hasShortForm: true }, { kept: new Set() });
  return [...names];
}

/** The services that have such an `env_file`. */
export const servicesReading = (
  file: Tree,
  isMatch: (path: string) => boolean,
): readonly string[] =>
  [...entriesOf(treeAt(file, ['services']))].flatMap(([name, { value }]) =>
    itemsOf(treeAt(value, ['env_file'])).some((item) =>
      isMatch(wordOf(item) ?? textOf(item, 'path') ?? ''),
    )
      ? name
      : [],
  );
