/** Which services run an image that their project builds. */
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { storedImageOf } from './stored-images.ts';

/** Not below `com.skein.`, where an older manager refuses a deployer's unknown labels. It grants nothing. */
export const BUILD_LABEL = 'skein.build';

export const isBuilt = ({ annotations, task }: ServiceSpec): boolean =>
  BUILD_LABEL in annotations.labels || storedImageOf(task) !== undefined;
