/** Older versions of rsync: the oldest supported one from conda-forge, and the one that Debian 12 was released with. */
import { join } from 'node:path';
import { TEST_CACHE } from '../../src/workers/tasks/executors/docker/testing/engine-versions.ts';

const versionFrom = (source: 'conda-forge' | 'debian', version: string) => ({
  source,
  version,
  /** Contains the program. */
  directory: join(TEST_CACHE, `rsync-${version}`),
});

export const OLD_RSYNCS = [versionFrom('conda-forge', '3.2.3'), versionFrom('debian', '3.2.7')];
