/** Which services run an image that their project builds. */
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { storedImageOf } from './stored-images.ts';
import { LABELS } from '../labels/table.ts';

/** Not below `com.skein.`, and stored services have it under this name. It grants nothing. */
export const BUILD_LABEL = LABELS.build.key;

/** `build` or `image`, as the service's Compose file says. A service that an older version has stored lacks it. */
export const SOURCE_LABEL = LABELS.source.key;

export const isBuilt = ({ annotations, task }: ServiceSpec): boolean =>
  annotations.labels[SOURCE_LABEL] === 'build' ||
  BUILD_LABEL in annotations.labels ||
  storedImageOf(task) !== undefined;
