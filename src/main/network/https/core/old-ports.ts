/** The ports on which a service's old tasks serve its routes until an update replaces them (EDG62). Pure. */
import { deepEqual } from '../../../../shared/kit/deep-equal.ts';
import { dirtyTest, replacesRunningTasks } from '../../../../shared/model/services/dirty.ts';
import { routesOf } from '../../../../shared/model/routes/http-routes.ts';
import type { EdgeOldPort } from '../../../../shared/wire/gen/edge.ts';
import type { ServiceSpec } from '../../../../shared/wire/gen/specs.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { View } from '../../../cluster/store/view.ts';

type MovedPort = Omit<EdgeOldPort, 'taskIds'>;

/** The tasks are those that serve on the old ports. */
type OldPorts = { readonly moved: readonly MovedPort[]; readonly taskIds: ReadonlySet<string> };

const NONE: OldPorts = { moved: [], taskIds: new Set() };

/** All routes to the port must have changed only in that, or a request could reach what its route never exposed. */
function movedPorts(from: ServiceSpec, to: ServiceSpec): MovedPort[] {
  const before = routesOf(from.annotations.labels);
  const groups = Map.groupBy(routesOf(to.annotations.labels), ({ port }) => port);
  return [...groups].flatMap(([target, routes]) => {
    const [port = target, ...others] = routes.map((route) => {
      const old = before.find(({ host, path }) => host === route.host && path === route.path);
      return old !== undefined && deepEqual({ ...old, port: target }, route) ? old.port : target;
    });
    return port !== target && others.every((each) => each === port) ? [{ target, port }] : [];
  });
}

export function oldPortsOf(serviceId: string, view: View): OldPorts {
  const service = view.services.get(serviceId);
  if (service?.previousSpec === undefined) return NONE;
  const { spec, previousSpec, previousSpecVersion } = service;
  const moved = movedPorts(previousSpec, spec);
  if (moved.length === 0 || !replacesRunningTasks(previousSpec, spec)) return NONE;
  const isOther = dirtyTest({ spec: previousSpec, specVersion: previousSpecVersion });
  const taskIds = view.tasks
    .byService(serviceId)
    .filter((row) => row.state === TaskState.RUNNING && !isOther(row, view.nodes.get(row.nodeId)))
    .map(({ id }) => id);
  return { moved, taskIds: new Set(taskIds) };
}
