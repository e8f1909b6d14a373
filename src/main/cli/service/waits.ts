/** What services wait for, as their tasks say it. */
import { needsOf } from '../../../shared/model/depends-on.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../shared/wire/gen/types.ts';
import { BRIEF } from '../../../shared/rpc/brief.ts';
import type { Control } from '../../../shared/client/cluster.ts';

/** By the id of the service. */
export async function waitsOf(
  control: Control,
  services: readonly Service[],
): Promise<ReadonlyMap<string, string>> {
  const serviceIds = services
    .filter(({ spec }) => needsOf(spec.annotations.labels).length > 0)
    .map(({ id }) => id);
  if (serviceIds.length === 0) return new Map();
  const filters = { serviceIds, desiredStates: [TaskState.READY] };
  const { tasks } = await control.ListTasks({ filters }, { metadata: BRIEF });
  return new Map(
    tasks
      .filter(({ status }) => status.state === TaskState.READY && status.err !== '')
      .map(({ serviceId, status }) => [serviceId, status.err]),
  );
}
