/** Finds the files that must reach no image and no sent directory: the cluster's keys, and files that are not the stack's (KEYF1, KEYF2). */
import { existsSync, globSync, readdirSync, readFileSync, realpathSync, statSync } from 'node:fs';
import { basename, dirname, join, relative, resolve } from 'node:path';
import { utf8Text } from '../../../shared/kit/text-encoding.ts';
import { isComposeSetting } from '../../../shared/model/variables.ts';
import { entriesOf } from '../../../shared/stack/compose/trees.ts';
import type { LocalProject } from '../../../shared/stack/outside.ts';
import { problemLines } from '../../../shared/stack/problems.ts';
import { rawVariablesOf } from '../../../shared/stack/source/env-file.ts';
import type { Tree } from '../../../shared/stack/source/tree.ts';
import { treeOf } from '../../../shared/stack/source/yaml.ts';
import { reference } from '../cluster-file/secrets.ts';
import { CommandError, reading } from '../command-error.ts';
import { isTracked, listFromGit } from '../git.ts';

export type KeyFile = {
  /** Without symbolic links. The file may be missing, as in a fresh clone. */
  readonly path: string;
  readonly isDotEnv: boolean;
};

/** The keys of a cluster file under which `file` names no secret. */
const PUBLIC_KEYS: ReadonlySet<string> = new Set(['acme_ca', 'cacert', 'cert', 'ssh_key']);

/** Resolves the symbolic links in as much of the path as exists. */
export const realPathOf = (path: string): string =>
  existsSync(path) ? realpathSync.native(path) : join(realPathOf(dirname(path)), basename(path));

/** Undefined unless the file lies inside the directory. */
export function pathBelow(directory: string, { path }: KeyFile): string | undefined {
  const below = relative(realPathOf(directory), path);
  return ['', '..'].includes(below.split('/')[0] ?? '') ? undefined : below;
}

/** Undefined unless the path leads to a regular file. @throws CommandError */
export const contentIfFile = (path: string): Buffer | undefined =>
  reading(path, () =>
    existsSync(path) && statSync(path).isFile() ? readFileSync(path) : undefined,
  );

const upFrom = (path: string): readonly string[] =>
  dirname(path) === path ? [path] : [path, ...upFrom(dirname(path))];

const NAMES = ['cluster.yaml', 'cluster.yml'];

const clusterFilesNear = (directory: string): readonly string[] =>
  [...upFrom(directory), ...globSync(['*', '.*'], { cwd: directory })].flatMap((each) =>
    NAMES.map((name) => resolve(directory, each, name)),
  );

/** It follows no link. A directory that cannot be entered is neither built nor sent. */
function clusterFilesIn(directory: string, skipped: ReadonlySet<string>): readonly string[] {
  if (skipped.has(directory) || !existsSync(`${directory}/.`)) return [];
  return reading(directory, () => readdirSync(directory, { withFileTypes: true })).flatMap(
    (entry) => {
      if (entry.isDirectory()) return clusterFilesIn(join(directory, entry.name), skipped);
      return NAMES.includes(entry.name) ? join(directory, entry.name) : [];
    },
  );
}

/** A cluster file that is left out may name keys that are not, so only what Git ignores too is skipped. */
async function clusterFilesBelow(directory: string, isExcluded?: (below: string) => boolean) {
  const question = ['ls-files', '-z', '--others', '--ignored', '--exclude-standard', '--directory'];
  // The question fails in a directory that is itself below an ignored one.
  const isAsked =
    isExcluded !== undefined && (await listFromGit(directory, ['ls-files', '-z'])).length > 0;
  const ignored = isAsked ? await listFromGit(directory, question) : [];
  const skipped = ['.git', ...ignored.filter((below) => isExcluded?.(below.replace(/\/$/, '')))];
  return clusterFilesIn(directory, new Set(skipped.map((below) => resolve(directory, below))));
}

/** It reads the tree without the schema, so a file for another version, or with a wrong key, still names its secrets. */
function secretsIn(tree: Tree, name: string): readonly string[] {
  const entries = entriesOf(tree);
  if (entries.get('file')?.value.kind !== 'text') {
    return [
      ...(tree.kind === 'list' ? tree.items : []).flatMap((item) => secretsIn(item, name)),
      ...[...entries].flatMap(([key, { value }]) => secretsIn(value, key)),
    ];
  }
  const found = reference.read(tree, { name, place: tree.place, problems: [] });
  return found === undefined || PUBLIC_KEYS.has(name) ? [] : [found.source];
}

/** @throws CommandError if the file cannot be read, or is no valid YAML */
function secretsOf(path: string): readonly string[] {
  const bytes = contentIfFile(path) ?? Buffer.alloc(0);
  // Kubernetes tools and `skein up` have files of the same name. Without NULs, the words are found in any encoding.
  const words = bytes.toString().replaceAll('\0', '');
  if (!/\bservers["']?\s*:/.test(words) || !words.includes('ssh://')) return [];
  const text = reading(path, () => utf8Text(bytes));
  const { tree, isBroken, problems } = treeOf(text, path);
  if (isBroken) {
    throw new CommandError([
      `cannot tell which files are the cluster's keys: ${path} is invalid; correct it`,
      ...problemLines(problems),
    ]);
  }
  return [...entriesOf(tree)].flatMap(([key, { value }]) =>
    key === 'servers' ? [] : secretsIn(value, key),
  );
}

/** A missing file counts, because an earlier deploy may have sent it. */
export async function mayHaveSecrets(path: string): Promise<boolean> {
  if (!existsSync(path)) return true;
  // A Python environment may be called `.env`, and Compose's own settings are no secrets.
  const text = new TextDecoder().decode(contentIfFile(path));
  if ([...rawVariablesOf(text, () => undefined).keys()].every(isComposeSetting)) return false;
  return !(await isTracked(path));
}

/** The `.env` that stored variables replace, and the files of the project's other stacks. */
async function foreignFilesOf(project: LocalProject): Promise<readonly KeyFile[]> {
  const replaced = project.hasStoredVariables ? [realPathOf(join(project.directory, '.env'))] : [];
  const files: KeyFile[] = [];
  for (const path of new Set([...replaced, ...(project.foreignEnvFiles ?? []).map(realPathOf)]))
    if (await mayHaveSecrets(path)) files.push({ path, isDotEnv: replaced.includes(path) });
  // Withholding a missing one would change the services' specs.
  for (const path of project.foreignFiles?.keys() ?? [])
    if (existsSync(path) && files.every((file) => file.path !== path))
      files.push({ path, isDotEnv: false });
  return files;
}

/**
 * @param directory the one that is built or sent
 * @param isExcluded whether a build leaves out this path
 * @throws CommandError
 */
export async function keyFilesOf(
  project: LocalProject,
  directory: string,
  isExcluded?: (below: string) => boolean,
): Promise<readonly KeyFile[]> {
  const clusterFiles = new Set([
    ...[project.directory, directory].flatMap(clusterFilesNear),
    ...(await clusterFilesBelow(directory, isExcluded)),
  ]);
  const keys = new Set([...clusterFiles].flatMap(secretsOf).map(realPathOf));
  return [
    ...Array.from(keys, (path) => ({ path, isDotEnv: false })),
    ...(await foreignFilesOf(project)).filter(({ path }) => !keys.has(path)),
  ];
}
