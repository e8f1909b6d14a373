/** The routes as a node knows them, put together from what the leader told: the same on both its threads. */
import { RouteChanges, type RouteNode, type RouteService } from '../../wire/gen/routes.ts';
import { mergeCounts } from '../networks/task-counts.ts';

export class RouteTable {
  readonly nodes = new Map<string, RouteNode>();
  readonly services = new Map<string, RouteService>();
  /** Removed from the cluster. */
  readonly barred = new Set<string>();
  /** What may send to the tunnel and mesh ports. Empty if no leader has said. */
  readonly sources = new Set<string>();
  /** Whether a manager has told any routes; SwarmKit's do not. */
  isLoaded = false;

  merge(changes: RouteChanges): void {
    this.isLoaded = true;
    if (changes.complete) {
      this.nodes.clear();
      this.services.clear();
      this.barred.clear();
      if (changes.sources.length > 0) this.sources.clear();
    }
    for (const source of changes.removedSources) this.sources.delete(source);
    for (const source of changes.sources) this.sources.add(source);
    for (const id of changes.removedNodes) this.nodes.delete(id);
    for (const id of changes.removedServices) this.services.delete(id);
    for (const id of changes.barredNodes) this.barred.add(id);
    for (const node of changes.nodes) this.nodes.set(node.id, node);
    for (const service of changes.services) this.services.set(service.id, service);
    for (const { serviceId, tasks } of changes.counts) {
      const service = this.services.get(serviceId);
      if (service !== undefined)
        this.services.set(serviceId, { ...service, tasks: mergeCounts(service.tasks, tasks) });
    }
  }

  /** All of it, for whoever knows nothing. */
  complete(): Uint8Array {
    const all = {
      nodes: [...this.nodes.values()],
      services: [...this.services.values()],
      barredNodes: [...this.barred],
      sources: [...this.sources],
    };
    return RouteChanges.encode(RouteChanges.create({ complete: true, ...all }));
  }
}
