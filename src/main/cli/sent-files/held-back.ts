/**
 * A deploy that leaves one of the user's files unsent is dangerous (REM26). The file may be data of a local run, which must
 * not reach production, or a part of the release, without which old code would run. Only the user knows which.
 */
import { posix } from 'node:path';
import { type Finding, warning } from '../../../shared/client/consequences/facts.ts';
import { pathsIn, pathsText } from '../../../shared/client/consequences/sent-files.ts';
import { isBelowAny, parentOf } from '../../../shared/host/file-archive.ts';
import type { SentChanges } from '../../../shared/wire/gen/consequences.ts';
import { type BindSource, type BindUse, isWriter, volumeKeyOf } from './bind-sources.ts';
import { isStateName } from './local-data.ts';
import { isPlaceholder } from './local-files.ts';
import type { LocalTree } from './local-tree.ts';
import { isCovered } from './sent-files.ts';

export const MOVE_DATA = 'If it is data, move your copy out of the project';

/** @param what the files, the cause, and how to send them */
export const heldBackDanger = ({ uses }: BindSource, what: string): Finding =>
  warning('held-back', uses[0]?.service ?? '', '', `the services do not get ${what}`);

/** No release depends on these. Python compiles a cached file again if its source has changed. */
const isExempt = (tree: LocalTree, path: string): boolean =>
  tree.isDatabase(path) || isStateName(path) || /(?:^|\/)__pycache__\//.test(path);

/** The mounts that each service needs which still gets this path with its directory. */
const mountsText = (tree: LocalTree, path: string, mountsOf: (use: BindUse) => string[]): string =>
  tree.source.uses
    .filter((use) => !isCovered(use, path))
    .map((use) => `${JSON.stringify(mountsOf(use))} in ${use.service}`)
    .join(' and ');

/**
 * The changes to the Compose file that end the danger. A deploy sends nothing to a path that has another mount, and asks
 * once if that mount hides production's files (CHG33). A `subpath` of the directory's volume would hide none, but no task
 * starts while that path is missing, as in a new stack.
 */
function adviceFor(tree: LocalTree, top: string): string {
  const readOnly = ({ target }: BindUse, path: string): string =>
    `${tree.shown(path)}:${posix.join(target, path)}:ro`;
  const verb = top === '' ? 'replace the mount by' : 'add the mounts';
  const forBuild =
    `If it is a build or a configuration, ${verb} ${mountsText(tree, top, (use) => [readOnly(use, top)])}, ` +
    'or copy it into the image if containers must change it';
  if (tree.isFile(top))
    return `${forBuild}. ${MOVE_DATA}, and have the program write it to a directory with a named volume`;
  // A whole mount keeps its volume. Inside one, a volume with such a name would count as that of a nested mount (REM14).
  const key = volumeKeyOf(tree.shown(top)).replace(/^dir/, top === '' ? 'dir' : 'data');
  const sourceFiles = tree.entries
    .filter(({ kind, ignoredAs }) => kind !== 'directory' && ignoredAs === undefined)
    .map(({ path }) => path)
    .filter((path) => isBelowAny(path, new Set([top])) && !isPlaceholder(path));
  const mounts = mountsText(tree, top, (use) => [
    `${key}:${posix.join(use.target, top)}${isWriter(use) ? '' : ':ro'}`,
    ...sourceFiles.filter((path) => !isCovered(use, path)).map((path) => readOnly(use, path)),
  ]);
  const forData = `If it is data, ${verb} ${mounts}, and declare "${key}:" under the top-level volumes`;
  const takeAlong =
    `. That volume starts empty, and belongs to root unless the image has the directory. ` +
    `"skein cp" takes production's files along; a service with another user then needs "skein exec --user root SERVICE -- chown -R USER DIRECTORY"`;
  return `${forBuild}. ${forData}${top === '' ? '' : takeAlong}`;
}

/** A missing file counts as deleted only beside one that is as it was sent, because another checkout never had either. */
function changedAmong(tree: LocalTree, sent: readonly (readonly [string, string])[]): string[] {
  const states = sent.map(([path, digest]) => ({ path, state: tree.compare(path, digest) }));
  const isSameCopy = states.some(({ path, state }) => state === 'same' && !isPlaceholder(path));
  return states
    .filter(({ state }) => state === 'changed' || (state === 'missing' && isSameCopy))
    .map(({ path }) => path);
}

/** @param newFiles those that are held back beside a written file */
export function unsentFileDangers(
  tree: LocalTree,
  changes: readonly SentChanges[],
  newFiles: readonly string[],
): readonly Finding[] {
  const held = new Set(pathsIn(changes, 'heldBack'));
  const topOf = (path: string): string =>
    path === '' || held.has(path) ? path : topOf(parentOf(path));
  const digests = new Map(changes.flatMap(({ intact }) => Object.entries(intact)));
  const changed = Map.groupBy(digests, ([path]) => topOf(path))
    .values()
    .flatMap((sent) => changedAmong(tree, sent));
  const { written = [], added = [] } = Object.groupBy(newFiles, (path) =>
    held.has(path) ? 'written' : 'added',
  );
  const dangerOf = (paths: readonly string[], what: (list: string) => string): Finding[] => {
    const shown = paths.filter((path) => !isExempt(tree, path)).map((path) => tree.shown(path));
    return shown.length === 0
      ? []
      : [heldBackDanger(tree.source, what(pathsText(shown.toSorted())))];
  };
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
          `your changes to ${list}, because Git ignores ${tree.shown(top)} and it belongs to production. ` +
          adviceFor(tree, top),
      ),
    ),
  ];
}
