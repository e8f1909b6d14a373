/** Files that say what runs in a cluster, of either kind. */
import type { BuildScope } from './build.ts';
import { type DesiredCluster, readClusterFile } from './cluster-file.ts';
import { readComposeFiles } from './compose/compose-file.ts';
import type { FileKind } from './compose/kind.ts';
import type { Source } from './compose/project/project.ts';
import type { FileContext } from './outside.ts';

/**
 * @param sources one file, or several Compose files, the later over the earlier
 * @throws ConfigError with everything that is wrong
 */
export function readDesired(
  sources: readonly [Source, ...Source[]],
  around: FileContext,
  kind: FileKind,
  builds: BuildScope = 'without-image',
): DesiredCluster {
  const [{ bytes, path }] = sources;
  return kind === 'compose'
    ? readComposeFiles(sources, around, { profiles: [], builds })
    : readClusterFile(bytes, path, around);
}
