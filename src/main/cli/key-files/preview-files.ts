/**
 * A preview runs code that nobody has reviewed yet, so it must not inherit production's secret files and env files (MNG260).
 * What Git tracks is no secret from that code, and naming a file in the pattern's own Compose files gives it to previews.
 */
import { relative } from 'node:path';
import type { Outside } from '../../../shared/stack/outside.ts';
import { CommandError } from '../command-error.ts';
import { isTracked } from '../git.ts';
import type { ProjectFiles } from '../project.ts';
import { realPathOf } from './key-files.ts';

/** @throws CommandError with each file that the preview inherits, and that Git does not track */
export async function refuseInheritedFiles(
  { preview, paths, around }: ProjectFiles,
  { filesRead }: Outside,
): Promise<void> {
  if (preview === undefined) return;
  const ownSources = new Set(paths.slice(1));
  const own = filesRead.filter(({ place }) => ownSources.has(place.file)).map(({ path }) => path);
  const inherited = new Set(filesRead.map(({ path }) => path)).difference(
    new Set([...own, ...(around.envFiles ?? [])]),
  );
  const refused: string[] = [];
  for (const path of inherited)
    if (!(await isTracked(realPathOf(path)))) refused.push(relative('.', path));
  if (refused.length === 0) return;
  throw new CommandError([
    `cannot give ${refused.join(', ')} to the preview ${preview}: a file that Git does not track may have production's secrets`,
    `  Name the preview's files in a Compose file of its pattern, as with "env_file: !override preview.env", or a secret's "file"`,
  ]);
}
