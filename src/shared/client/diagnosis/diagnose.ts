/** Everything that is wrong with services now. The `diagnose-*` modules and `published-ports.ts` have the rules. */
import { isServing, isUp } from '../../model/tasks/task-condition.ts';
import type { Service } from '../../wire/gen/objects.ts';
import { TaskState } from '../../wire/gen/types.ts';
import type { Cluster } from '../cluster.ts';
import { diagnoseNetworks } from './diagnose-networks.ts';
import { diagnoseUpdate, pausedMigrations } from './diagnose-update.ts';
import { diagnoseVirtualIps } from './diagnose-virtual-ips.ts';
import type { Diagnosis } from './diagnosis.ts';
import { listTasks, type TaskRow } from '../lists.ts';
import { diagnosePorts, diagnoseRefusals, PortMesh } from './published-ports.ts';
import { isOver, slotName } from '../task-order.ts';

/** By service: its update, its tasks, its ports and its networks. Empty if all is well. */
export async function diagnoseServices(
  cluster: Pick<Cluster, 'control' | 'routes'>,
  services: readonly Service[],
): Promise<readonly Diagnosis[]> {
  if (services.length === 0) return [];
  const serviceIds = services.map(({ id }) => id);
  const [rows, mesh, migrations] = await Promise.all([
    listTasks(cluster.control, { serviceIds, all: true }),
    PortMesh.for(services, cluster),
    pausedMigrations(cluster.control, services),
  ]);
  const rowsOf = Map.groupBy(rows, ({ task }) => task.serviceId);
  return services.flatMap((service) => {
    const own = rowsOf.get(service.id) ?? [];
    const update = migrations.has(service.id) ? undefined : diagnoseUpdate(service);
    return [
      ...(update ? [update] : []),
      ...ofSlots(own),
      ...diagnoseReach(service, own, mesh),
      ...diagnoseVirtualIps(service, own),
    ];
  });
}

/** Why running tasks of a service cannot be reached, by port or by name. */
export function diagnoseReach(
  service: Service,
  rows: readonly TaskRow[],
  mesh: PortMesh,
): readonly Diagnosis[] {
  const running = rows.filter(
    ({ task, node }) => task.serviceId === service.id && isUp(task, node),
  );
  if (running.length === 0) return [];
  return [
    ...diagnosePorts(service, mesh),
    ...diagnoseRefusals(service, mesh, () => running.length),
    ...diagnoseNetworks(service, running),
  ];
}

/** For each slot the diagnosis of a task that should run or, if none runs, of the last that failed. */
function ofSlots(rows: readonly TaskRow[]): readonly Diagnosis[] {
  const present = rows.filter(({ task }) => task.desiredState < TaskState.REMOVE);
  return [...Map.groupBy(present, ({ task }) => slotName(task)).values()].flatMap((slot) => {
    const wanted = slot.filter(({ task }) => !isOver(task));
    const current = wanted.find(({ diagnosis }) => diagnosis !== undefined);
    if (wanted.some(({ task, node }) => isServing(task, node))) {
      return current?.diagnosis ?? [];
    }
    return (current ?? slot.find(({ task }) => isOver(task)))?.diagnosis ?? [];
  });
}
