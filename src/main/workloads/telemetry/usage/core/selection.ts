/** The services, running tasks and nodes that a usage request selects, with their reservations and limits. */
import { byAlphabet } from '../../../../../shared/kit/alphabet.ts';
import { stackOf } from '../../../../../shared/stack/labels.ts';
import type { Node } from '../../../../../shared/wire/gen/objects.ts';
import {
  NodeStatusState,
  type Resources,
  TaskState,
} from '../../../../../shared/wire/gen/types.ts';
import type {
  CpuAndMemory,
  GetUsageRequest,
  HostUsage,
  TaskUsage,
} from '../../../../../shared/wire/gen/usage.ts';
import type { TaskRow, View } from '../../../../cluster/store/view.ts';

export type Selector = Pick<GetUsageRequest, 'stack' | 'serviceIds' | 'nodeIds'>;

export type SelectedService = {
  readonly serviceId: string;
  readonly name: string;
  readonly stack: string;
  /** Without `used`. */
  readonly tasks: readonly TaskUsage[];
};

const NANO = 1e9;

const amountOf = (
  resources: Pick<Resources, 'nanoCpus' | 'memoryBytes'> | undefined,
): CpuAndMemory => ({
  cpus: (resources?.nanoCpus ?? 0) / NANO,
  memoryBytes: resources?.memoryBytes ?? 0,
});

export function sumOf(amounts: readonly CpuAndMemory[]): CpuAndMemory {
  let [cpus, memoryBytes] = [0, 0];
  for (const amount of amounts) {
    cpus += amount.cpus;
    memoryBytes += amount.memoryBytes;
  }
  return {
    cpus: Math.round(cpus * NANO) / NANO,
    memoryBytes: Math.min(memoryBytes, Number.MAX_SAFE_INTEGER),
  };
}

const nameOf = (id: string, node: Node | undefined): string => node?.description?.hostname || id;

/** A replaced task of a node that is down keeps the state RUNNING, because nobody reports another. */
const usesResources = (view: View, { state, desiredState, nodeId }: TaskRow): boolean =>
  state === TaskState.RUNNING &&
  (desiredState <= TaskState.COMPLETE ||
    view.nodes.get(nodeId)?.status.state !== NodeStatusState.DOWN);

const objectsOf = <T>(
  table: { get(id: string): T | undefined; all(): Iterable<T> },
  ids: readonly string[],
): T[] =>
  ids.length === 0 ? [...table.all()] : [...new Set(ids)].flatMap((id) => table.get(id) ?? []);

/** Sorted by name. With `nodeIds`, only the services that have a running task there. */
export function selectServices(view: View, selector: Selector): SelectedService[] {
  const nodeIds = new Set(selector.nodeIds);
  const onNodes = Map.groupBy(
    [...nodeIds].flatMap((id) => view.tasks.byNode(id)),
    ({ serviceId }) => serviceId,
  );
  return objectsOf(view.services, selector.serviceIds)
    .filter((service) => selector.stack === '' || stackOf(service) === selector.stack)
    .map((service): SelectedService => {
      const { id: serviceId } = service;
      const [name, stack] = [service.spec.annotations.name, stackOf(service) ?? ''];
      const rows = nodeIds.size > 0 ? onNodes.get(serviceId) : view.tasks.byService(serviceId);
      const bySpec = new Map<object, Pick<TaskUsage, 'reserved' | 'limit'>>();
      const tasks = (rows ?? [])
        .filter((row) => usesResources(view, row))
        .toSorted((a, b) => a.slot - b.slot || byAlphabet(a.nodeId, b.nodeId))
        .map((row): TaskUsage => {
          const { spec } = row.shared();
          const { reserved, limit } = bySpec.getOrInsertComputed(spec, () => ({
            reserved: amountOf(spec.resources?.reservations),
            limit: amountOf(spec.resources?.limits),
          }));
          const isByNode = row.slot === 0 && service.spec.mode?.case !== 'replicatedJob';
          return {
            taskId: row.id,
            serviceId,
            serviceName: name,
            slotName: `${name}.${isByNode ? row.nodeId : row.slot}`,
            stack,
            nodeId: row.nodeId,
            nodeName: nameOf(row.nodeId, view.nodes.get(row.nodeId)),
            used: undefined,
            reserved,
            limit,
            cpuSeconds: 0,
          };
        });
      return { serviceId, name, stack, tasks };
    })
    .filter(({ tasks }) => nodeIds.size === 0 || tasks.length > 0)
    .toSorted((a, b) => byAlphabet(a.name, b.name));
}

/** Sorted by name, without `used` and `disks`. */
export function selectNodes(view: View, nodeIds: readonly string[]): HostUsage[] {
  return objectsOf(view.nodes, nodeIds)
    .map((node): HostUsage => {
      const rows = view.tasks
        .byNode(node.id)
        .filter((row) => row.serviceId !== '' && row.state <= TaskState.RUNNING)
        .filter((row) => row.desiredState <= TaskState.COMPLETE || usesResources(view, row));
      return {
        nodeId: node.id,
        name: nameOf(node.id, node),
        runningTasks: rows.filter(({ state }) => state === TaskState.RUNNING).length,
        used: undefined,
        reserved: sumOf(rows.map((row) => amountOf(row.shared().spec.resources?.reservations))),
        total: amountOf(node.description?.resources),
        disks: [],
      };
    })
    .toSorted((a, b) => byAlphabet(a.name, b.name));
}
