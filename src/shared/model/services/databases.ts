/** Which services count as databases: a new version of one may convert its files. */
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { specDataUses } from '../data/data.ts';
import { isBuilt } from '../images/built.ts';
import { routedPorts } from '../routes/routed-ports.ts';

/** A database writes data, is not built by the project, and has no route. */
export const isDatabase = (spec: ServiceSpec): boolean =>
  specDataUses(spec).some(({ writes }) => writes) &&
  !isBuilt(spec) &&
  routedPorts(spec.annotations.labels).length === 0;
