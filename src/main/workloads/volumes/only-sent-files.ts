/** Finds out from a node's preview whether the volume of a sent directory holds only sent files. */
import { posix } from 'node:path';
import { EMPTY_DIRECTORY, packArchive } from '../../../shared/host/file-archive.ts';
import type { PlannedArchive, SentChanges } from '../../../shared/wire/gen/consequences.ts';

export const emptyArchiveFor = (volume: string): PlannedArchive => ({
  volume,
  outline: packArchive([EMPTY_DIRECTORY]),
  ignoredPaths: [],
});

/**
 * A directory with only placeholders such as `.gitkeep` exists to be written to.
 * @param changes what an empty archive would do to the volume
 */
export function showsOnlySentFiles({
  deleted,
  hasWrites,
  restored,
  heldBack,
}: SentChanges): boolean {
  const directories = new Set(deleted.map((path) => posix.dirname(path)));
  const isContent = (path: string): boolean =>
    !directories.has(path) && !posix.basename(path).startsWith('.');
  return !hasWrites && restored.length + heldBack.length === 0 && deleted.some(isContent);
}
