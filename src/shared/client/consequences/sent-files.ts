/** Describes what a deploy or a rollback does to the files in a sent directory (CHG15). */
import { singleLine } from '../../kit/message-lines.ts';
import { STATE_DIRECTORY } from '../../model/data/sent-archives.ts';
import type { SentChanges, SentPreview } from '../../wire/gen/consequences.ts';
import { type Finding, warning } from './facts.ts';

const PATHS_SHOWN = 8;

type PathList = Exclude<keyof SentChanges, 'hasWrites' | 'intact'>;

/** The paths in this list of any node. */
export const pathsIn = (changes: readonly Partial<SentChanges>[], list: PathList): string[] =>
  [...new Set(changes.flatMap((each) => each[list] ?? []))].toSorted();

export function pathsText(paths: readonly string[]): string {
  const shown = singleLine(paths.slice(0, PATHS_SHOWN).join(', '));
  return paths.length > PATHS_SHOWN ? `${shown} and ${paths.length - PATHS_SHOWN} more` : shown;
}

export const sentFileDetails = (changes: readonly Partial<SentChanges>[]): readonly string[] =>
  Object.entries({
    replace: [...pathsIn(changes, 'conflicts'), ...pathsIn(changes, 'replaced')],
    delete: pathsIn(changes, 'deleted'),
    "bring back a container's version of": pathsIn(changes, 'restored'),
  }).flatMap(([verb, paths]) => (paths.length > 0 ? `${verb} ${pathsText(paths)}` : []));

/** A program that loads a whole directory would still find these. */
export const leftoverDetails = (paths: readonly string[]): readonly string[] =>
  paths.length === 0
    ? []
    : [
        `keep ${pathsText(paths)}: an ignored file is deleted only by a rollback to before it was sent, or if its directory is mounted with ":ro"`,
      ];

type Directory = {
  readonly service: string;
  readonly volume: string;
  /** As in the Compose file. */
  readonly name: string;
  readonly lacksGit?: boolean;
};

export function sentFileDangers(
  { service, volume, name, lacksGit = false }: Directory,
  { changes, failures }: SentPreview,
): readonly Finding[] {
  const conflicts = pathsIn(changes, 'conflicts');
  const deleted = pathsIn(
    changes.filter(({ hasWrites }) => lacksGit && hasWrites),
    'deleted',
  );
  const texts = failures.map(
    (cause) =>
      `cannot check whether the files of ${name} replace or delete production's data: ${cause}`,
  );
  if (conflicts.length > 0) {
    texts.push(
      `${name} replaces files that a container has written: ${pathsText(conflicts)}. Its versions move to ` +
        `${STATE_DIRECTORY}/kept, and return with the release that runs now. If they are data, have Git ignore them`,
    );
  }
  if (deleted.length > 0) {
    texts.push(
      `containers write to ${name}, and the deploy deletes files there that this machine lacks: ${pathsText(deleted)}. ` +
        'If they are data, deploy from a Git repository that ignores them',
    );
  }
  return texts.map((text) => warning('replaced', service, volume, text));
}
