/** `x-skein.stacks`, which is read before the other files are known, and so has no variables. */
import { isPattern, patternProblem } from '../../../model/previews.ts';
import { stackNameProblem } from '../../../model/stack-names.ts';
import type { FileContext } from '../../outside.ts';
import { ConfigError } from '../../problems.ts';
import { textOf } from '../../source/encoding.ts';
import { either, keys, list, names, text } from '../../source/shapes.ts';
import { type Entry, type Problem, type Tree, treeAt } from '../../source/tree.ts';
import { documentsOf } from '../../source/yaml.ts';
import { entriesOf, problemAt, withEntries, without } from '../trees.ts';
import type { Source } from './files.ts';

/** Its paths are as written. */
export type StackEntry = {
  readonly files: readonly string[];
  readonly envFiles: readonly string[];
};

const PATH = text('a path');
const PATHS = either({ text: PATH, list: list(PATH) }, 'a path or a list of paths');

export const STACKS = names(
  keys({ files: PATHS, env_file: PATHS }),
  'the names of stacks, as in "shop: {}"',
);

const stacksKeyIn = (file: Tree): Entry | undefined =>
  entriesOf(treeAt(file, ['x-skein'])).get('stacks');

/** By name or pattern. Undefined if the file lacks the key. @throws ConfigError */
export function readStacks({ path, bytes }: Source): ReadonlyMap<string, StackEntry> | undefined {
  const { tree, isBroken, problems: ofYaml } = documentsOf(textOf(bytes, path), path);
  if (isBroken) throw new ConfigError(ofYaml);
  const key = stacksKeyIn(tree);
  if (key === undefined) return undefined;
  const problems: Problem[] = [];
  const entries = STACKS.read(key.value, { name: 'stacks', place: key.place, problems });
  if (entries?.size === 0)
    problems.push(problemAt(key.place, 'x-skein.stacks: list a stack, as in "shop: {}"'));
  for (const [name, { place }] of entriesOf(key.value)) {
    const problem = isPattern(name) ? patternProblem(name) : stackNameProblem(name);
    if (problem !== undefined) problems.push(problemAt(place, problem));
  }
  if (entries === undefined || problems.length > 0) throw new ConfigError([...ofYaml, ...problems]);
  return new Map(
    Array.from(entries, ([name, entry]) => [
      name,
      { files: pathsOf(entry?.files), envFiles: pathsOf(entry?.env_file) },
    ]),
  );
}

const pathsOf = (paths: string | readonly (string | undefined)[] = []): readonly string[] =>
  [paths].flat().filter((path) => path !== undefined);

/**
 * Removes the key, which has done its work once the files are chosen.
 *
 * @param files as parsed, before interpolation
 * @throws ConfigError if it has not chosen them, because ignoring it would deploy other files than it lists
 */
export function withoutStacksKey(files: readonly Tree[], around: FileContext): readonly Tree[] {
  return files.map((file, at) => {
    const [own, key] = [entriesOf(file).get('x-skein'), stacksKeyIn(file)];
    if (own === undefined || key === undefined) return file;
    if (at === 0 && around.listed !== undefined)
      return withEntries(file, [['x-skein', { ...own, value: without(own.value, 'stacks') }]]);
    const cause =
      at === 0 ? 'cannot be read here; use "skein deploy"' : 'belongs in the first file';
    throw new ConfigError([problemAt(key.place, `x-skein.stacks ${cause}`)]);
  });
}
