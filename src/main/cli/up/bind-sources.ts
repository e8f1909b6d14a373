/** Creates the missing directories of short-form bind mounts for `skein up`, as Docker Compose does. */
import { existsSync, mkdirSync } from 'node:fs';
import { whyOf } from '../../../shared/kit/why.ts';

/**
 * The services' specs stay as `docker stack deploy` writes them, without `create_host_path`: adding it would
 * restart running tasks. A missing socket is skipped, because a directory would block the program that creates it.
 *
 * @returns a warning for each directory that cannot be created
 */
export function createBindSources(paths: readonly string[]): readonly string[] {
  return paths
    .filter((path) => !path.endsWith('.sock') && !existsSync(path))
    .flatMap((path) => {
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
