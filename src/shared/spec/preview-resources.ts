/**
 * Makes a preview's service yield to everything else (PRV23). The rule changes the stored spec, so placement, drains and
 * nodes of any version obey it without knowing about previews. A deploy applies it too, so that its plan is true.
 */
import { withContainer, withRequirements, withResources } from './edit.ts';
import type { ServiceSpec } from '../wire/gen/specs.ts';

export const PREVIEW_MEMORY_BYTES = 2 ** 30;

/** The highest score. It outweighs any use of memory by a task with the default score. */
const FIRST_OOM_VICTIM = 1000;

export const memoryLimitOf = ({ task }: ServiceSpec): number =>
  task.resources?.limits?.memoryBytes ?? 0;

export function withPreviewResources(spec: ServiceSpec): ServiceSpec {
  const memoryBytes = memoryLimitOf(spec) || PREVIEW_MEMORY_BYTES;
  const limited = withResources(spec, 'limits', { memoryBytes });
  const unreserved = withRequirements(limited, { reservations: undefined });
  return withContainer(unreserved, { oomScoreAdj: FIRST_OOM_VICTIM });
}
