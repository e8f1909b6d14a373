/** What Prometheus should scrape. A target that should answer and cannot stays listed, so that it shows as down. */
import { isEngineNode } from '../../../shared/model/nodes/engines.ts';
import { declaresMetrics } from '../../../shared/model/monitoring/metrics.ts';
import { stackOf } from '../../../shared/stack/labels.ts';
import type { ScrapeTarget } from '../../../shared/wire/gen/metrics.ts';
import type { Node, Service } from '../../../shared/wire/gen/objects.ts';
import { NodeRole, TaskState } from '../../../shared/wire/gen/types.ts';
import type { NodeLinks } from '../../cluster/link/node-links.ts';
import type { Store } from '../../cluster/store/transaction.ts';
import type { TaskRow, View } from '../../cluster/store/view.ts';
import { servicesOf } from './cluster-series.ts';
import { inTurns } from './in-turns.ts';
import { nodeNames, type NodeNames } from './node-names.ts';
import { newestPerSlot, slotLabel } from './slots.ts';

type Links = Pick<NodeLinks, 'get'>;

const runningTasks = (view: View, { id }: Service): TaskRow[] =>
  view.tasks
    .byService(id)
    .filter((task) => task.state === TaskState.RUNNING && task.desiredState <= TaskState.COMPLETE);

function taskTarget(service: Service, task: TaskRow, nameOf: NodeNames): ScrapeTarget {
  const { name } = service.spec.annotations;
  const node = nameOf(task.nodeId);
  const instance = `${name}.${task.slot || node}`;
  const stack = stackOf(service) ?? '';
  return {
    kind: 'task',
    id: task.id,
    labels: { instance, service: name, stack, slot: slotLabel(task), node },
  };
}

/** False for a node with simulated tasks, and for a Docker Engine that has no link. */
const reportsUsage = (node: Node, links: Links): boolean =>
  links.get(node.id)?.services.includes('NodeUsage') ?? !isEngineNode(node);

export async function listTargets(
  store: Pick<Store, 'view'>,
  links: Links,
  stack: string,
): Promise<ScrapeTarget[]> {
  const nameOf = store.view(nodeNames);
  const targets: ScrapeTarget[] = [{ kind: 'cluster', id: '', labels: { instance: 'cluster' } }];
  const nodesOfStack = new Set<string>();
  await inTurns(
    store,
    (view) => servicesOf(view, stack),
    (service, view) => {
      const isTarget = declaresMetrics(service.spec.annotations.labels);
      if (!isTarget && stack === '') return;
      const tasks = runningTasks(view, service);
      for (const { nodeId } of tasks) nodesOfStack.add(nodeId);
      if (!isTarget) return;
      for (const task of newestPerSlot(tasks)) targets.push(taskTarget(service, task, nameOf));
    },
  );
  for (const node of store.view((view) => [...view.nodes.all()])) {
    const { id } = node;
    const labels = { instance: nameOf(id) };
    if (stack === '' && node.role === NodeRole.MANAGER && !isEngineNode(node)) {
      targets.push({ kind: 'manager', id, labels });
    }
    if ((stack === '' || nodesOfStack.has(id)) && reportsUsage(node, links)) {
      targets.push({ kind: 'node', id, labels });
    }
  }
  return targets;
}
