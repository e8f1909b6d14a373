/** With Compose's defaults, a health check that only the image defines stops no task outside an update (DOC122, DOC123). */
import { hasComposeDefaults } from '../../../../shared/model/compose-defaults.ts';
import { SOURCE_LABEL } from '../../../../shared/model/images/built.ts';
import { AWAITED_HEALTHY_LABEL, hasHealthCheck } from '../../../../shared/model/readiness.ts';
import { declaresPort } from '../../../../shared/model/services/declared-ports.ts';
import { successionOf, TRIAL_LABEL } from '../../../../shared/model/services/succession.ts';
import type { Task } from '../../../../shared/wire/gen/objects.ts';

export const IMAGE_CHECK_ADVICE =
  "; if the image's check does not fit this service, set healthcheck: { disable: true }";

/** An `enforced` check stops an unhealthy task. A `reported` one delays its start, and is then only its error. */
export type CheckRole = 'enforced' | 'reported' | 'ignored';

export function checkRoleOf(task: Task): CheckRole {
  const { serviceAnnotations: annotations, endpoint } = task;
  if (!hasComposeDefaults(annotations) || hasHealthCheck({ task: task.spec })) return 'enforced';
  if (task.jobIteration !== undefined) return 'ignored';
  // A service that version 0.4 has stored shows neither its `expose` nor its dependents.
  const counts =
    declaresPort({ annotations, endpoint }) ||
    AWAITED_HEALTHY_LABEL in annotations.labels ||
    !(SOURCE_LABEL in annotations.labels);
  return counts ? 'reported' : 'ignored';
}

/** Whether the task takes the place of one that served, so that its failure keeps that one or brings it back. */
export const replacesServingTask = ({ annotations: { labels } }: Task): boolean =>
  TRIAL_LABEL in labels || successionOf({ label: (key) => labels[key] })?.isRequired === true;
