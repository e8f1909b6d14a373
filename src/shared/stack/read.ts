/** Files that say what runs in a cluster, of either kind. */
import { type ClusterWish, readClusterFile } from './cluster-file.ts';
import { readComposeFiles } from './compose/compose-file.ts';
import type { FileKind } from './compose/kind.ts';
import type { Source } from './compose/project.ts';
import type { Surroundings } from './outside.ts';

/**
 * @param sources one file, or several Compose files, the later over the earlier
 * @throws ConfigError with everything that is wrong
 */
export function readWish(
  sources: readonly [Source, ...Source[]],
  around: Surroundings,
  kind: FileKind,
): ClusterWish {
  const [{ bytes, path }] = sources;
  return kind === 'compose'
    ? readComposeFiles(sources, around, { profiles: [] })
    : readClusterFile(bytes, path, around);
}
