/** Finds the tracked files whose content a checkout lacks, because it is sparse or has Git LFS pointers (CHG31). */
import { existsSync, readFileSync, statSync } from 'node:fs';
import { isAbsolute, join, relative } from 'node:path';
import { type Finding, warning } from '../../shared/client/consequences/facts.ts';
import { pathsText } from '../../shared/client/consequences/sent-files.ts';
import type { Build } from '../../shared/stack/build.ts';
import { reading } from './command-error.ts';
import { listFromGit, nearestDirectory } from './git.ts';
import { exclusionTest } from './images/dockerignore.ts';

const POINTER = { start: 'version https://git-lfs.github.com/spec/', bytesMax: 1024 } as const;

function isPointer(path: string): boolean {
  const stats = statSync(path, { throwIfNoEntry: false });
  if (stats?.isFile() !== true || stats.size > POINTER.bytesMax) return false;
  return readFileSync(path, 'utf8').startsWith(POINTER.start);
}

/** @param isLeftOut whether the deploy does not use this path below the source */
export async function unfetchedFiles(
  { name, path }: { readonly name: string; readonly path: string },
  service: string,
  isLeftOut: (below: string) => boolean,
): Promise<readonly Finding[]> {
  const directory = nearestDirectory(path);
  const at = (file: string): string => join(directory, file);
  const list = ['--literal-pathspecs', 'ls-files', '-z', '-t', '--recurse-submodules', '--'];
  const tracked = (await listFromGit(directory, [...list, relative(directory, path) || '.']))
    .map((line) => ({ file: line.slice(2), isSkipped: line.startsWith('S') }))
    .filter(({ file }) => !isLeftOut(relative(path, at(file))));
  const input = tracked.map(({ file }) => `${file}\0`).join('');
  // For each file: its path, the attribute's name and its value.
  const filters = await listFromGit(directory, ['check-attr', '-z', '--stdin', 'filter'], {
    input,
  });
  const pointers = reading(name, () =>
    tracked.filter(({ file }, index) => filters[3 * index + 2] === 'lfs' && isPointer(at(file))),
  );
  const absent = tracked.filter(({ file, isSkipped }) => isSkipped && !existsSync(at(file)));
  const danger = (files: typeof tracked, cause: string, command: string): readonly Finding[] => {
    const text = `${name} ${cause}: ${pathsText(files.map(({ file }) => file))}. Run "${command}"`;
    return files.length === 0 ? [] : [warning('replaced', service, '', text)];
  };
  return [
    ...danger(pointers, 'has Git LFS pointers instead of files', 'git lfs pull'),
    ...danger(absent, 'lacks files in this sparse checkout', 'git sparse-checkout disable'),
  ];
}

export async function unfetchedInBuild({ service, recipe }: Build): Promise<readonly Finding[]> {
  if (!isAbsolute(recipe.context)) return [];
  const source = { name: `the build context of ${service}`, path: recipe.context };
  return (await unfetchedFiles(source, service, exclusionTest(recipe))).map(({ text }) =>
    warning('replaced', service, '', `${text}, or list them in .dockerignore`),
  );
}
