/**
 * A deploy that leaves one of the user's files unsent is dangerous (REM26). The file may be data of a local run, which must
 * not reach production, or a part of the release, without which old code would run. Only the user knows which.
 */
import { type Finding, warning } from '../../../shared/client/consequences/facts.ts';
import { pathsIn, pathsText } from '../../../shared/client/consequences/sent-files.ts';
import type { SentChanges } from '../../../shared/wire/gen/consequences.ts';
import type { BindSource } from './bind-sources.ts';
import type { GitIgnores } from './git-ignores.ts';
import type { LocalTree } from './local-tree.ts';

export const MOVE_DATA = 'If it is data, move your copy out of the project';

/** @param what the files, the cause, and how to send them */
export const heldBackDanger = ({ uses }: BindSource, what: string): Finding =>
  warning('held-back', uses[0]?.service ?? '', '', `the services do not get ${what}`);

/**
 * A file that a container has written too is usually the program's output on both sides, such as a log. One that Git
 * ignores by its own name may be a configuration that the program rewrites.
 *
 * @param newFiles those that are held back beside a written file
 */
export async function unsentFileDangers(
  tree: LocalTree,
  git: GitIgnores,
  changes: readonly SentChanges[],
  newFiles: readonly string[],
): Promise<readonly Finding[]> {
  const changed = [...new Map(changes.flatMap(({ intact }) => Object.entries(intact)))]
    .filter(([path, digest]) => tree.differsAt(path, digest))
    .map(([path]) => path);
  const written = new Set([...pathsIn(changes, 'heldBack'), ...pathsIn(changes, 'writtenBeside')]);
  const named = await git.ignoredByName(
    [...changed, ...newFiles].filter((path) => written.has(path)),
  );
  const mayBeNeeded = (path: string): boolean =>
    (!written.has(path) || named.has(path)) && !tree.isDatabase(path);
  const dangerOf = (paths: readonly string[], what: (list: string) => string): Finding[] => {
    const shown = paths.filter(mayBeNeeded).map((path) => tree.shown(path));
    if (shown.length === 0) return [];
    return [heldBackDanger(tree.source, `${what(pathsText(shown.toSorted()))}. ${MOVE_DATA}`)];
  };
  return [
    ...dangerOf(
      newFiles,
      (list) =>
        `${list}, because containers have written ignored files in that directory. ` +
        'If the release needs such a file, run "git add --force" on it, or build into a directory of its own',
    ),
    ...dangerOf(
      changed.filter((path) => written.has(path)),
      (list) =>
        `your changes to ${list}, because Git ignores it and a container has written to it. ` +
        'To send yours, mount it by itself',
    ),
    ...dangerOf(
      changed.filter((path) => !written.has(path)),
      (list) =>
        `your changes to ${list}, because containers have written to that ignored directory. ` +
        'If it is a build, mount it by itself with ":ro", and a volume at the path in it that they write to',
    ),
  ];
}
