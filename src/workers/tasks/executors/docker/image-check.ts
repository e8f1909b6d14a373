/** What a health check may do to a task: it stops no job, and with Compose's defaults only a server (DOC122, DOC123, DOC200, DOC201). */
import { listenersOf, reachablePorts } from '../../../../shared/host/listening.ts';
import { hasComposeDefaults } from '../../../../shared/model/compose-defaults.ts';
import { SOURCE_LABEL } from '../../../../shared/model/images/built.ts';
import {
  AWAITED_COMPLETED_LABEL,
  AWAITED_HEALTHY_LABEL,
  hasHealthCheck,
  UNHEALTHY_LABEL,
} from '../../../../shared/model/readiness.ts';
import { declaresPort } from '../../../../shared/model/services/declared-ports.ts';
import { whyRunsOnce } from '../../../../shared/model/services/run-once.ts';
import { successionOf, TRIAL_LABEL } from '../../../../shared/model/services/succession.ts';
import { containerLabelsOf } from '../../../../shared/model/tasks/host-access.ts';
import type { Task } from '../../../../shared/wire/gen/objects.ts';
import type { Inspected } from './named-container.ts';

export const IMAGE_CHECK_ADVICE =
  "; if the image's check does not fit this service, set healthcheck: { disable: true }";

/**
 * An `enforced` check stops an unhealthy task. A `reported` one delays its start, and is then only its error. One that
 * is `until-listening` is reported until the task listens on a port, and enforced from then on.
 */
export type CheckRole = 'enforced' | 'until-listening' | 'reported' | 'ignored';

const inheritedPorts = ({ annotations: { labels } }: Task) =>
  successionOf({ label: (key) => labels[key] });

export function checkRoleOf(task: Task): CheckRole {
  const { serviceAnnotations: annotations, endpoint } = task;
  if (task.jobIteration !== undefined || AWAITED_COMPLETED_LABEL in annotations.labels)
    return 'ignored';
  if (!hasComposeDefaults(annotations) || UNHEALTHY_LABEL in containerLabelsOf(task.spec))
    return 'enforced';
  const hasPort = declaresPort({ annotations, endpoint });
  if (hasHealthCheck({ task: task.spec })) {
    // Stopping a task that nothing replaces would repair nothing.
    if (whyRunsOnce(task) !== undefined) return 'reported';
    return hasPort || inheritedPorts(task) ? 'enforced' : 'until-listening';
  }
  // A service that version 0.4 has stored shows neither its `expose` nor its dependents.
  const counts =
    hasPort || AWAITED_HEALTHY_LABEL in annotations.labels || !(SOURCE_LABEL in annotations.labels);
  return counts ? 'reported' : 'ignored';
}

/** Also true on a node that cannot read the sockets of containers. */
export async function mayListen({ Id, State }: Inspected): Promise<boolean> {
  const listeners = await listenersOf(Id, State.Pid);
  return listeners === undefined || reachablePorts(listeners).length > 0;
}

/** Whether the task takes the place of one that served, so that its failure keeps that one or brings it back. */
export const replacesServingTask = (task: Task): boolean =>
  TRIAL_LABEL in task.annotations.labels || inheritedPorts(task)?.isRequired === true;
