/**
 * A deploy that leaves one of the user's files unsent is dangerous (REM26). The file may be data of a local run, which must
 * not reach production, or a part of the release, without which old code would run. Only the user knows which.
 */
import { posix } from 'node:path';
import { type Finding, warning } from '../../../shared/client/consequences/facts.ts';
import { pathsIn, pathsText } from '../../../shared/client/consequences/sent-files.ts';
import { parentOf } from '../../../shared/host/file-archive.ts';
import type { SentChanges } from '../../../shared/wire/gen/consequences.ts';
import { type BindSource, volumeKeyOf } from './bind-sources.ts';
import { isStateName } from './local-data.ts';
import type { LocalTree } from './local-tree.ts';

export const MOVE_DATA = 'If it is data, move your copy out of the project';

/** @param what the files, the cause, and how to send them */
export const heldBackDanger = ({ uses }: BindSource, what: string): Finding =>
  warning('held-back', uses[0]?.service ?? '', '', `the services do not get ${what}`);

/** No release depends on these. Python compiles a cached file again if its source has changed. */
const isExempt = (tree: LocalTree, path: string): boolean =>
  tree.isDatabase(path) || isStateName(path) || /(?:^|\/)__pycache__\//.test(path);

/** Mounts production's data at its place, by the name of its volume. A deploy sends nothing below another mount. */
function dataMount({ name, uses }: BindSource, path: string): string {
  const [key, target] = [volumeKeyOf(name), posix.join(uses[0]?.target ?? '', path)];
  const change =
    path === ''
      ? `replace the mount by "${key}:${target}"`
      : `add the mount { type: volume, source: ${key}, target: ${JSON.stringify(target)}, volume: { subpath: ${JSON.stringify(path)} } }`;
  return `${change}, and declare "${key}:" under the top-level volumes`;
}

/** @param newFiles those that are held back beside a written file */
export function unsentFileDangers(
  tree: LocalTree,
  changes: readonly SentChanges[],
  newFiles: readonly string[],
): readonly Finding[] {
  const held = new Set(pathsIn(changes, 'heldBack'));
  const changed = [...new Map(changes.flatMap(({ intact }) => Object.entries(intact)))]
    .filter(([path, digest]) => tree.differsAt(path, digest))
    .map(([path]) => path);
  const { written = [], added = [] } = Object.groupBy(newFiles, (path) =>
    held.has(path) ? 'written' : 'added',
  );
  const dangerOf = (paths: readonly string[], what: (list: string) => string): Finding[] => {
    const shown = paths.filter((path) => !isExempt(tree, path)).map((path) => tree.shown(path));
    return shown.length === 0
      ? []
      : [heldBackDanger(tree.source, what(pathsText(shown.toSorted())))];
  };
  const topOf = (path: string): string =>
    path === '' || held.has(path) ? path : topOf(parentOf(path));
  return [
    ...dangerOf(
      added,
      (list) =>
        `${list}, because containers have written ignored files in that directory. ` +
        `If the release needs such a file, run "git add --force" on it, or build into a directory of its own. ${MOVE_DATA}`,
    ),
    ...[...Map.groupBy([...changed, ...written], topOf)].flatMap(([top, paths]) =>
      dangerOf(
        paths,
        (list) =>
          `your changes to ${list}, because Git ignores ${tree.shown(top)} and a container has written there. ` +
          'If it is a build or a configuration, mount it by itself with ":ro", or copy it into the image if containers must change it. ' +
          `If it is data, ${dataMount(tree.source, top)}`,
      ),
    ),
  ];
}
