/** Finds the tracked files whose content a checkout lacks, because it is sparse, or has Git LFS pointers or an empty submodule (CHG31). */
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { isAbsolute, join, relative } from 'node:path';
import { type Finding, warning } from '../../shared/client/consequences/facts.ts';
import { pathsText } from '../../shared/client/consequences/sent-files.ts';
import type { Build } from '../../shared/stack/build.ts';
import { reading } from './command-error.ts';
import { listFromGit, nearestDirectory } from './git.ts';
import { exclusionTest } from './images/dockerignore.ts';

const POINTER = { start: 'version https://git-lfs.github.com/spec/', bytesMax: 1024 } as const;

const LIST = ['--literal-pathspecs', 'ls-files', '-z'];
const SUBMODULE_MODE = '160000 ';

const isEmpty = (path: string): boolean => !existsSync(path) || readdirSync(path).length === 0;

function isPointer(path: string): boolean {
  const stats = statSync(path, { throwIfNoEntry: false });
  if (stats?.isFile() !== true || stats.size > POINTER.bytesMax) return false;
  return readFileSync(path, 'utf8').startsWith(POINTER.start);
}

type Listed = { readonly file: string };

const submodulesIn = async (directory: string, path: string): Promise<readonly Listed[]> =>
  (await listFromGit(directory, [...LIST, '--stage', '--', path]))
    .filter((line) => line.startsWith(SUBMODULE_MODE))
    .map((line) => ({ file: line.slice(line.indexOf('\t') + 1) }));

/** @param isLeftOut whether the deploy does not use this path below the source */
export async function unfetchedFiles(
  { name, path }: { readonly name: string; readonly path: string },
  service: string,
  isLeftOut: (below: string) => boolean,
): Promise<readonly Finding[]> {
  const directory = nearestDirectory(path);
  const at = (file: string): string => join(directory, file);
  const isUsed = ({ file }: Listed): boolean => !isLeftOut(relative(path, at(file)));
  const below = relative(directory, path) || '.';
  const tracked = (
    await listFromGit(directory, [...LIST, '-t', '--recurse-submodules', '--', below])
  )
    .map((line) => ({ file: line.slice(2), isSkipped: line.startsWith('S') }))
    .filter(isUsed);
  const listed = new Set(tracked.map(({ file }) => file));
  const links = (await submodulesIn(directory, below)).filter(isUsed);
  // The list names a submodule itself only if the repository has not initialized it, and so does without it.
  const empty = reading(name, () =>
    links.filter(({ file }) => !listed.has(file) && isEmpty(at(file))),
  );
  const input = tracked.map(({ file }) => `${file}\0`).join('');
  // For each file: its path, the attribute's name and its value.
  const filters = await listFromGit(directory, ['check-attr', '-z', '--stdin', 'filter'], {
    input,
  });
  const pointers = reading(name, () =>
    tracked.filter(({ file }, index) => filters[3 * index + 2] === 'lfs' && isPointer(at(file))),
  );
  const absent = tracked.filter(({ file, isSkipped }) => isSkipped && !existsSync(at(file)));
  const danger = (files: readonly Listed[], cause: string, command: string): readonly Finding[] => {
    const text = `${name} ${cause}: ${pathsText(files.map(({ file }) => file))}. Run "${command}"`;
    return files.length === 0 ? [] : [warning('replaced', service, '', text)];
  };
  return [
    ...danger(pointers, 'has Git LFS pointers instead of files', 'git lfs pull'),
    ...danger(absent, 'lacks files in this sparse checkout', 'git sparse-checkout disable'),
    ...danger(empty, 'has empty submodules', 'git submodule update --init --recursive'),
  ];
}

export async function unfetchedInBuild({ service, recipe }: Build): Promise<readonly Finding[]> {
  if (!isAbsolute(recipe.context)) return [];
  const source = { name: `the build context of ${service}`, path: recipe.context };
  return (await unfetchedFiles(source, service, exclusionTest(recipe))).map(({ text }) =>
    warning('replaced', service, '', `${text}, or list them in .dockerignore`),
  );
}
