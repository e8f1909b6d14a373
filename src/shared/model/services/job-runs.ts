/** The labels in which the leader keeps facts about a job's run. A job may also be a service that runs once. */
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { LABELS } from '../labels/table.ts';

/** The run's deploy has failed or was rolled back, so no further task starts (RLS10). Any update removes the label. */
export const ABANDONED_LABEL = LABELS.abandonedRun.key;

/** Digests of the dependents for which an earlier run has completed, separated by commas (SVC72). */
export const COMPLETED_FOR_LABEL = LABELS.completedFor.key;

export const isAbandoned = ({ annotations }: ServiceSpec): boolean =>
  ABANDONED_LABEL in annotations.labels;

/** The value of `ABANDONED_LABEL` once a rollback has finished: no release needs the run any more (RLS12). */
export const UNDONE = 'undone';

export const isUndone = ({ annotations }: ServiceSpec): boolean =>
  annotations.labels[ABANDONED_LABEL] === UNDONE;

/** Sets a label, or removes it if the value is undefined. */
export function withServiceLabel(
  spec: ServiceSpec,
  key: string,
  value: string | undefined,
): ServiceSpec {
  const { [key]: before, ...others } = spec.annotations.labels;
  if (before === value) return spec;
  const labels = value === undefined ? others : { ...others, [key]: value };
  return { ...spec, annotations: { ...spec.annotations, labels } };
}

/** The spec with the stored service's labels about its run, which are no difference from a file. */
export const withRunLabels = (spec: ServiceSpec, stored: ServiceSpec): ServiceSpec =>
  [ABANDONED_LABEL, COMPLETED_FOR_LABEL].reduce(
    (each, key) => withServiceLabel(each, key, stored.annotations.labels[key]),
    spec,
  );
