/** Older versions of rsync from conda-forge: the oldest supported one, and the one that Debian 12 was released with. */
import { join } from 'node:path';
import { TEST_CACHE } from '../../src/workers/tasks/executors/docker/testing/engine-versions.ts';

export const OLD_RSYNCS = ['3.2.3', '3.2.7'].map((version) => ({
  version,
  /** Contains the program. */
  directory: join(TEST_CACHE, `rsync-conda-${version}`),
}));
