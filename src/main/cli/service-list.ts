/** Services with how many of their tasks run, as `service ls` and `stack services` list them. */
import type { Service } from '../../shared/wire/gen/objects.ts';
import type { Cluster } from '../../shared/client/cluster.ts';
import type { ServiceRow } from './present/services.ts';
import { PortMesh } from './service/port-mesh.ts';
import { waitsOf } from './service/waits.ts';
import { byAlphabet } from '../../shared/kit/alphabet.ts';

/** By name. */
export async function serviceRows(
  cluster: Cluster,
  services: readonly Service[],
): Promise<readonly ServiceRow[]> {
  const ids = services.map(({ id }) => id);
  const [{ statuses }, mesh, waits] = await Promise.all([
    cluster.control.ListServiceStatuses({ services: ids }),
    PortMesh.for(services, cluster),
    waitsOf(cluster.control, services),
  ]);
  const byId = new Map(statuses.map((status) => [status.serviceId, status]));
  return services
    .map((service) => ({
      service,
      status: byId.get(service.id),
      mesh,
      waits: waits.get(service.id) ?? '',
    }))
    .toSorted((a, b) =>
      byAlphabet(a.service.spec.annotations.name, b.service.spec.annotations.name),
    );
}
