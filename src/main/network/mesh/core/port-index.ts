/**
 * Indexes the backends of published ports: the services that have such ports, and their healthy tasks per node.
 * Without published ports, the cost is one check per change.
 *
 * Each entry has the edition of its last change, so that nodes receive incremental updates (FEED10). Pure.
 */
import { EditionMap, Editions } from '../../../../shared/kit/editions.ts';
import {
  companionAddress,
  engineAddress,
  meshAddress,
} from '../../../../shared/model/nodes/engines.ts';
import { isGivenUp } from '../../../../shared/model/nodes/node-status.ts';
import { routePorts } from '../../../../shared/model/networks/port-options.ts';
import { isBackend } from '../../../../shared/model/tasks/task-condition.ts';
import {
  addCount,
  CountTable,
  type NodeCounts,
} from '../../../../shared/model/networks/task-counts.ts';
import type { Cluster, Node } from '../../../../shared/wire/gen/objects.ts';
import {
  RouteChanges,
  type RouteNode,
  type RouteService,
} from '../../../../shared/wire/gen/routes.ts';
import type { Change, TaskChange } from '../../../cluster/store/transaction.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import { type SidelinedTask, SidelinedTasks } from './sidelined.ts';
import { SourceIndex } from './source-index.ts';

export class PortIndex {
  readonly #editions = new Editions();
  readonly #table = new CountTable<Omit<RouteService, 'tasks'>, RouteNode>(this.#editions);
  /** The healthy tasks of each published service by node, including those that are sidelined. */
  readonly #healthy = new Map<string, Map<string, number>>();
  readonly #revoked = new EditionMap<true>(this.#editions);
  readonly #allowed = new EditionMap<true>(this.#editions);
  readonly #sources = new SourceIndex((source, isAllowed) =>
    this.#allowed.set(source, isAllowed || undefined),
  );
  readonly #companionPorts = new Map<string, number>();
  #sidelined: readonly SidelinedTask[] = [];
  #lastResorts: NodeCounts = new Map();
  #sidelinedEdition = 0;
  #sidelinedByService: ReadonlyMap<string, readonly SidelinedTask[]> = new Map();

  constructor(view: View, sidelined: readonly SidelinedTask[] = new SidelinedTasks(view).tasks) {
    if (sidelined.length > 0) this.setSidelined(sidelined, view);
    for (const { id } of view.services.all()) this.#service(id, view);
    for (const cluster of view.clusters.all()) this.#cluster(cluster, view);
    this.#updateNodes(view);
  }

  get edition(): number {
    return this.#editions.current;
  }

  /** Grows with every change, except one that only shifts the weights of a service's nodes (FEED12). */
  get urgentChanges(): number {
    return this.edition - this.#table.weightChanges;
  }

  /** Applies a commit; `view` is the state after it. Returns whether anything changed. */
  commit(changes: readonly Change[], view: View): boolean {
    const before = this.edition;
    // Tasks come first: a newly published service counts its tasks in the view, which has these changes already.
    if (this.#healthy.size > 0)
      for (const change of changes) if (change.kind === 'task') this.#task(change);
    for (const change of changes) {
      if (change.kind === 'service') this.#service(change.object.id, view);
      else if (change.kind === 'cluster') this.#cluster(change.object, view);
      else if (change.kind === 'node') {
        this.#sources.updateNode(change.object.id, view);
        this.#table.nodeChanged(change.object.id);
      }
    }
    this.#updateNodes(view);
    return this.edition !== before;
  }

  /** Nodes get the whole list, for their own tasks. Returns whether it has changed. */
  setSidelined(tasks: readonly SidelinedTask[], view: View): boolean {
    const before = this.#sidelined;
    if (tasks === before || tasks.length + before.length === 0) return false;
    this.#sidelined = tasks;
    this.#sidelinedEdition = this.#editions.next();
    this.#sidelinedByService = Map.groupBy(tasks, ({ serviceId }) => serviceId);
    for (const { serviceId, nodeId } of [...before, ...tasks]) this.#publish(serviceId, nodeId);
    this.#updateNodes(view);
    return true;
  }

  /** These nodes stay in the table although they are down, with only these tasks. */
  setLastResorts(counts: NodeCounts, view: View): void {
    const nodeIds = new Set([...this.#lastResorts.keys(), ...counts.keys()]);
    this.#lastResorts = counts;
    for (const nodeId of nodeIds) {
      for (const serviceId of this.#healthy.keys()) this.#publish(serviceId, nodeId);
      this.#table.nodeChanged(nodeId);
    }
    this.#updateNodes(view);
  }

  /** The port is 0 for a node without a companion. Returns whether any route has changed. */
  setCompanionPort(nodeId: string, port: number, view: View): boolean {
    const before = this.edition;
    if (port === 0) this.#companionPorts.delete(nodeId);
    else this.#companionPorts.set(nodeId, port);
    this.#table.nodeChanged(nodeId);
    this.#updateNodes(view);
    return this.edition !== before;
  }

  /**
   * The encoded changes after an edition (0 for the complete table); undefined if there are none. Nodes at the same
   * edition share the message.
   */
  changesSince(known: number, takesCounts: boolean): Uint8Array | undefined {
    if (known === this.edition) return undefined;
    const complete = this.#table.needsSnapshot(known) || this.#allowed.needsSnapshot(known);
    const since = complete ? 0 : known;
    return this.#editions.encodeOnce(`${since} ${takesCounts}`, () => {
      const sources = this.#allowed.since(since);
      const taskIds = this.#sidelined.map(({ id }) => id);
      return RouteChanges.encode({
        complete,
        ...this.#table.since(since, takesCounts),
        barredNodes: this.#revoked.since(since).changed.map(([id]) => id),
        sources: sources.changed.map(([source]) => source),
        removedSources: sources.removed,
        sidelined: this.#sidelinedEdition > since ? { taskIds } : undefined,
      });
    });
  }

  #cluster(cluster: Cluster, view: View): void {
    this.#sources.updateCluster(cluster, view);
    // Removed nodes may no longer connect to other nodes' tasks.
    for (const id of Object.keys(cluster.blacklistedCertificates)) this.#revoked.set(id, true);
  }

  #service(id: string, view: View): void {
    const service = view.services.get(id);
    const ports = service === undefined ? [] : routePorts(service);
    if (service === undefined || ports.length === 0) {
      if (this.#healthy.delete(id)) this.#table.removeService(id);
      return;
    }
    this.#table.setService({ id, name: service.spec.annotations.name, ports });
    if (this.#healthy.has(id)) return;
    this.#healthy.set(id, new Map());
    for (const row of view.tasks.byService(id)) if (isBackend(row)) this.#count(row, 1);
    for (const nodeId of this.#lastResorts.keys()) this.#publish(id, nodeId);
  }

  #task(change: TaskChange): void {
    const { action, object: row } = change;
    const old = action === 'update' ? change.old : row;
    const wasBackend = action !== 'create' && isBackend(old);
    const isNow = action !== 'remove' && isBackend(row);
    if (wasBackend && isNow && old.nodeId === row.nodeId) return;
    if (wasBackend) this.#count(old, -1);
    if (isNow) this.#count(row, 1);
  }

  #count({ serviceId, nodeId }: TaskRow, by: 1 | -1): void {
    const healthy = this.#healthy.get(serviceId);
    if (healthy === undefined) return;
    addCount(healthy, nodeId, by);
    this.#publish(serviceId, nodeId);
  }

  #publish(serviceId: string, nodeId: string): void {
    let count = this.#healthy.get(serviceId)?.get(nodeId) ?? 0;
    for (const task of this.#sidelinedByService.get(serviceId) ?? [])
      if (task.nodeId === nodeId) count -= 1;
    const lastResorts = this.#lastResorts.get(nodeId);
    if (lastResorts !== undefined) count = lastResorts.get(serviceId) ?? 0;
    this.#table.setCount(serviceId, nodeId, count);
  }

  #updateNodes(view: View): void {
    this.#table.updateNodes((id) => {
      const node = view.nodes.get(id);
      if (node === undefined || (isGivenUp(node) && !this.#lastResorts.has(id))) return undefined;
      return routeNode(node, this.#companionPorts.get(id) ?? 0);
    });
  }
}

function routeNode(node: Node, companionPort: number): RouteNode {
  const peer = meshAddress(node) ?? '';
  const engine = engineAddress(node) ?? '';
  return { id: node.id, peer, engine, companion: companionAddress(node, companionPort) };
}
