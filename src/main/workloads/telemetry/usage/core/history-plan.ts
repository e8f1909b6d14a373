/** Which series a history request selects, and which of them each node is asked for. */
import {
  HOST_SERIES,
  latencySeries,
  requestSeries,
} from '../../../../../shared/model/monitoring/usage.ts';
import type { View } from '../../../../cluster/store/view.ts';
import { selectNodes, type Selector, selectServices } from './selection.ts';

export type HistoryPlan = {
  readonly isOfRequests?: true;
  readonly series: readonly { readonly id: string; readonly name: string }[];
  readonly idsByNode: ReadonlyMap<string, ReadonlySet<string>>;
};

export function planHistory(
  view: View,
  of: 'services' | 'tasks' | 'nodes' | 'requests',
  selector: Selector,
  linkedNodeIds: readonly string[],
): HistoryPlan {
  if (of === 'nodes') {
    const nodes = selectNodes(view, selector.nodeIds);
    const ids = new Set([HOST_SERIES]);
    return {
      series: nodes.map(({ nodeId: id, name }) => ({ id, name })),
      idsByNode: new Map(nodes.map(({ nodeId }) => [nodeId, ids])),
    };
  }
  const services = selectServices(view, selector);
  if (of === 'requests') {
    const series = services.map(({ serviceId: id, name }) => ({ id, name }));
    const ids = new Set(series.flatMap(({ id }) => [requestSeries(id), latencySeries(id)]));
    const nodeIds = ids.size === 0 ? [] : linkedNodeIds;
    return { isOfRequests: true, series, idsByNode: new Map(nodeIds.map((id) => [id, ids])) };
  }
  const tasks = services.flatMap((service) => service.tasks);
  if (of === 'tasks') {
    const idsByNode = new Map<string, Set<string>>();
    for (const { nodeId, taskId } of tasks) idsByNode.getOrInsert(nodeId, new Set()).add(taskId);
    return { series: tasks.map(({ taskId: id, slotName: name }) => ({ id, name })), idsByNode };
  }
  // Any node may have run an earlier task of a service.
  const others = selector.nodeIds.length > 0 || services.length === 0 ? [] : linkedNodeIds;
  const ids = new Set(services.map(({ serviceId }) => serviceId));
  const nodeIds = [...others, ...tasks.map(({ nodeId }) => nodeId)];
  return {
    series: services.map(({ serviceId: id, name }) => ({ id, name })),
    idsByNode: new Map(nodeIds.map((nodeId) => [nodeId, ids])),
  };
}
