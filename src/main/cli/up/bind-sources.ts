/** Creates the missing directories of short-form bind mounts for `skein up`, as Docker Compose does. */
import { existsSync, mkdirSync } from 'node:fs';
import { whyOf } from '../../../shared/kit/why.ts';
import { shellQuote } from '../../../shared/kit/shell-quote.ts';
import { isWithin } from '../../../shared/model/data/data.ts';
import { cleanPath } from '../../../shared/model/tasks/docker-socket.ts';

/**
 * The services' specs stay as `docker stack deploy` writes them, without `create_host_path`: adding it would
 * restart running tasks. A missing socket is skipped, because a directory would block the program that creates it.
 *
 * @param guarded the directories that have held data, which are not created again (GONE1)
 * @returns a warning for each directory that is not created
 */
export function createBindSources(
  paths: readonly string[],
  guarded: readonly string[] = [],
): readonly string[] {
  return paths
    .filter((path) => !path.endsWith('.sock') && !existsSync(path))
    .flatMap((path) => {
      const gone = guarded.find((each) => isWithin(cleanPath(path), each) && !existsSync(each));
      if (gone !== undefined)
        return [
          `directory ${gone} has held data and is missing. Restore it, or start with an empty one: mkdir -p ${shellQuote(path)}`,
        ];
      try {
        mkdirSync(path, { recursive: true });
        return [];
      } catch (error) {
        return [
          `cannot create ${path} for a bind mount: ${whyOf(error)}; create it and run skein up again`,
        ];
      }
    });
}
