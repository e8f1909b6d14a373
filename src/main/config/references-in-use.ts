/** Finds the secrets, configs and networks that a deploy must not remove yet. */
import {
  type Reference,
  specReferences,
  taskReferences,
} from '../../shared/model/spec-references.ts';
import type { Service, Task } from '../../shared/wire/gen/objects.ts';
import { TaskState } from '../../shared/wire/gen/types.ts';
import type { Control } from '../../shared/client/cluster.ts';
import { BRIEF } from '../../shared/rpc/brief.ts';

const { READY, RUNNING, COMPLETE } = TaskState;

/**
 * Maps the id of every object in use to the reason. The specs of all services count, since a service can refer to
 * an object of another stack.
 *
 * @param readsTasks selects the services whose tasks count too
 */
export async function referencesInUse(
  control: Control,
  readsTasks: (service: Service) => boolean,
): Promise<ReadonlyMap<string, string>> {
  const { services } = await control.ListServices({});
  const reasons = new Map<string, string>();
  const add = (references: readonly Reference[], reason: string): void => {
    for (const { id } of references) reasons.getOrInsert(id, reason);
  };
  for (const { spec } of services) {
    add(specReferences(spec), `service ${spec.annotations.name} uses it`);
  }
  for (const { spec, previousSpec } of services) {
    add(specReferences(previousSpec), `a rollback of service ${spec.annotations.name} needs it`);
  }
  for (const { spec, serviceAnnotations } of await oldTasks(control, services.filter(readsTasks))) {
    add(taskReferences(spec), `tasks of service ${serviceAnnotations.name} still use it`);
  }
  return reasons;
}

/** One live task for each spec version that is older than its service's previous spec. */
async function oldTasks(control: Control, services: readonly Service[]): Promise<readonly Task[]> {
  if (services.length === 0) return [];
  const byId = new Map(services.map((service) => [service.id, service]));
  const filters = { serviceIds: [...byId.keys()], desiredStates: [READY, RUNNING, COMPLETE] };
  const { tasks } = await control.ListTasks({ filters }, { metadata: BRIEF });
  const samples = new Map<string, string>();
  for (const { id, serviceId, specVersion, status } of tasks) {
    const service = byId.get(serviceId);
    const known = [service?.specVersion?.index, service?.previousSpecVersion?.index];
    const isKnown = specVersion !== undefined && known.includes(specVersion.index);
    if (isKnown || status.state > RUNNING) continue;
    // Tasks without a version may each have a different spec.
    samples.set(`${serviceId} ${specVersion?.index ?? id}`, id);
  }
  if (samples.size === 0) return [];
  const idPrefixes = [...samples.values()];
  return (await control.ListTasks({ filters: { ...filters, idPrefixes } })).tasks;
}
