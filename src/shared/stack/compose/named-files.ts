/** The env files, and the files of secrets and configs, that a stack's Compose files name. */
import type { FileContext } from '../outside.ts';
import { type Tree, treeAt } from '../source/tree.ts';
import { loadComposeFiles } from './compose-file.ts';
import type { Source } from './project/project.ts';
import { entriesAt, entriesOf, itemsOf, wordOf } from './trees.ts';

export type NamedFile = {
  /** Absolute. The file may be missing. */
  readonly path: string;
  /** The Compose file that names it, and the line that would name another. Absent for the env file of an `include`. */
  readonly by?: { readonly source: string; readonly line: string };
};

/** In any profile. A path that has an error is left out. @throws ConfigError for a file that is not YAML */
export function namedFiles(
  sources: readonly [Source, ...Source[]],
  around: FileContext,
): readonly NamedFile[] {
  const found: (readonly [path: Tree | undefined, line: string])[] = [];
  const collect = (tree: Tree): Tree => {
    for (const [name, { value }] of entriesOf(treeAt(tree, ['services'])))
      for (const key of ['env_file', 'label_file']) {
        const line = `services: { ${name}: { ${key}: !override [FILE] } }`;
        for (const item of itemsOf(treeAt(value, [key])))
          found.push([treeAt(item, ['path']) ?? item, line]);
      }
    for (const kind of ['secrets', 'configs'])
      for (const [name, { value }] of entriesOf(treeAt(tree, [kind])))
        found.push([treeAt(value, ['file']), `${kind}: { ${name}: { file: FILE } }`]);
    // Without services, their files are not read.
    return entriesAt(tree.place, []);
  };
  const offline = { ...around, stored: 'ignored' } as const;
  const { outside } = loadComposeFiles(sources, offline, { profiles: ['*'] }, collect);
  const named = found.flatMap(([tree, line]) => {
    const path = wordOf(tree);
    // Reading such a file reports that its home directory is unknown.
    if (tree === undefined || !path || !outside.canResolve(path)) return [];
    return { path: outside.pathOf(path), by: { source: tree.place.file, line } };
  });
  const included = Array.from(outside.variableFiles, (path) => ({ path }));
  // With stored variables, ".env" means those.
  const isFile = ({ path }: NamedFile): boolean =>
    !outside.project.hasStoredVariables || !outside.isDotEnv(path);
  return [...named.filter(isFile), ...included.filter(({ path }) => !outside.isDotEnv(path))];
}
