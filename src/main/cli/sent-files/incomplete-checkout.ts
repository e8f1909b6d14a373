/** Finds the deletions that only show that a clone is incomplete: it has no build, or no submodule (CHG16). */
import { readdirSync, statSync } from 'node:fs';
import { join, posix } from 'node:path';
import { type Finding, warning } from '../../../shared/client/consequences/facts.ts';
import { pathsText } from '../../../shared/client/consequences/sent-files.ts';
import { parentOf } from '../../../shared/host/file-archive.ts';
import type { BindSource } from './bind-sources.ts';
import { type GitIgnores, probeOf } from './git-ignores.ts';
import { reading } from './local-files.ts';

/** @throws Unsendable */
export async function incompleteCheckout(
  { name, path: top, uses }: BindSource,
  git: GitIgnores,
  deleted: readonly string[],
): Promise<readonly Finding[]> {
  const directories = new Map<string, readonly string[] | undefined>();
  /** Undefined if this machine has no such directory. */
  const pathsIn = (path: string): readonly string[] | undefined =>
    directories.getOrInsertComputed(path, () =>
      reading(name, () => {
        const isReachable = path === '' || pathsIn(parentOf(path)) !== undefined;
        const stats = isReachable
          ? statSync(join(top, path), { throwIfNoEntry: false })
          : undefined;
        return stats?.isDirectory()
          ? readdirSync(join(top, path)).map((each) => posix.join(path, each))
          : undefined;
      }),
    );
  const nearestOf = (path: string): string =>
    path === '' || pathsIn(path) ? path : nearestOf(parentOf(path));
  const byDirectory = Map.groupBy(deleted, (path) => nearestOf(parentOf(path)));
  const present = [...byDirectory.keys()].flatMap((path) => [
    probeOf(posix.join(path, '_')),
    ...(pathsIn(path) ?? []),
  ]);
  const ignored = await git.ignored([...deleted, ...present]);
  const missing = [...byDirectory].flatMap(([directory, paths]) => {
    const siblings = pathsIn(directory) ?? [];
    if (siblings.length === 0 && git.isTracked(directory)) return paths;
    // A new build has other files in the same place.
    const isRebuilt = siblings.some((path) => ignored.has(path));
    const isInBuild = ignored.has(probeOf(posix.join(directory, '_')));
    return paths.filter(
      (path) => ignored.has(path) && !(isRebuilt && (isInBuild || parentOf(path) === directory)),
    );
  });
  if (missing.length === 0) return [];
  const text =
    `the deploy deletes files in ${name} that a clone does not bring, and that this checkout lacks: ${pathsText(missing)}. ` +
    'Build them, or run "git submodule update --init"';
  return [warning('replaced', uses[0]?.service ?? '', '', text)];
}
