/** Builds the template for a service's new tasks. */
import {
  PENDING_MESSAGE,
  plainEndpointOf,
  wantsNothing,
} from '../../../../../shared/model/networks/allocation.ts';
import type { Cluster, Service, Task } from '../../../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../../../shared/wire/gen/types.ts';
import type { Timestamp } from '../../../../../shared/wire/gen/well-known.ts';
import type { Init } from '../../../../../shared/wire/runtime.ts';

/**
 * Returns a task without ID, slot, node and name. A task that needs nothing from the allocator is
 * created as PENDING, with its final endpoint. That saves one of its four writes, and the wait for
 * the allocator.
 *
 * @param desiredState RUNNING, or READY if its start is delayed
 */
export function taskTemplate(
  service: Service,
  cluster: Cluster | undefined,
  desiredState: TaskState,
  now: Timestamp,
): Init<Task> {
  const { spec } = service;
  const isPending = wantsNothing(service);
  const endpoint = spec.endpoint === undefined ? undefined : { spec: spec.endpoint };
  const [state, message] = isPending
    ? [TaskState.PENDING, PENDING_MESSAGE]
    : [TaskState.NEW, 'created'];
  return {
    serviceId: service.id,
    spec: spec.task,
    specVersion: service.specVersion,
    serviceAnnotations: spec.annotations,
    endpoint: isPending ? plainEndpointOf(spec) : endpoint,
    logDriver: spec.task.logDriver ?? cluster?.spec.taskDefaults.logDriver,
    status: { state, message, timestamp: now },
    desiredState,
    jobIteration: service.jobStatus?.jobIteration,
  };
}
