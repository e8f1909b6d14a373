/**
 * Indexes the backends of published ports: the services that have such ports, and their healthy tasks per node.
 * Without published ports, the cost is one check per change.
 *
 * Each entry has the edition of its last change, so that nodes receive incremental updates. Pure.
 */
import { deepEqual } from '../../../shared/kit/deep-equal.ts';
import { companionAddress, engineAddress, meshAddress } from '../../../shared/model/engines.ts';
import { isGivenUp } from '../../../shared/model/node-status.ts';
import { routePorts } from '../../../shared/model/port-options.ts';
import { isBackend } from '../../../shared/model/task-condition.ts';
import type { Cluster, Node, Service } from '../../../shared/wire/gen/objects.ts';
import {
  RouteChanges,
  type RouteNode,
  type RoutePort,
  type RouteService,
} from '../../../shared/wire/gen/routes.ts';
import type { Change } from '../../store/transaction.ts';
import type { TaskRow, View } from '../../store/view.ts';
import { type SidelinedTask, SidelinedTasks } from './sidelined.ts';
import { SourceIndex } from './source-index.ts';

/** An entry without a `value` is a tombstone. */
type Entry<T> = { readonly edition: number; readonly value: T | undefined };

/** A service with published ports. */
type Published = {
  readonly name: string;
  readonly ports: readonly RoutePort[];
  /** Healthy tasks by node, including those that are sidelined. */
  readonly tasks: Map<string, number>;
};

/** How many tombstones are kept for nodes that have not received them yet. */
const GONE_MAX = 1000;

export class PortIndex {
  readonly #services = new Map<string, Published>();
  /** Healthy tasks of published services, by node. */
  readonly #load = new Map<string, number>();
  readonly #serviceNews = new Map<string, Entry<Published>>();
  readonly #nodeNews = new Map<string, Entry<RouteNode>>();
  readonly #revoked = new Map<string, Entry<true>>();
  readonly #sourceNews = new Map<string, Entry<true>>();
  readonly #sources: SourceIndex = new SourceIndex((source, isAllowed) => {
    this.#sourceNews.set(source, { edition: this.#news(), value: isAllowed || undefined });
    if (this.#sourceNews.size > this.#sources.size + GONE_MAX) this.#dropTombstones();
  });
  readonly #companionPorts = new Map<string, number>();
  #edition = 1;
  /** A node that has an older edition gets the complete table. */
  #floor = 1;
  /** The encoded updates to the current edition, by the edition that they start from. */
  #made = new Map<number, Uint8Array | undefined>();

  #sidelined: { readonly edition: number; readonly tasks: readonly SidelinedTask[] };

  constructor(view: View, sidelined: readonly SidelinedTask[] = new SidelinedTasks(view).tasks) {
    this.#sidelined = { edition: sidelined.length > 0 ? this.#edition : 0, tasks: sidelined };
    for (const service of view.services.all()) this.#service(service, view);
    for (const cluster of view.clusters.all()) this.#cluster(cluster, view);
  }

  get edition(): number {
    return this.#edition;
  }

  /** Applies a commit; `view` is the state after it. Returns whether anything changed. */
  commit(changes: readonly Change[], view: View): boolean {
    const before = this.#edition;
    for (const change of changes) {
      if (change.kind === 'task') {
        const service = this.#services.get(change.object.serviceId);
        if (service === undefined) continue;
        if (change.action === 'update') this.#count(service, change.old, -1, view);
        const gone = change.action === 'remove';
        this.#count(service, change.object, gone ? -1 : 1, view);
        this.#settle(change.object.serviceId, service);
      } else if (change.kind === 'service') {
        if (change.action === 'remove') this.#forget(change.object.id, view);
        else this.#service(change.object, view);
      } else if (change.kind === 'cluster') {
        this.#cluster(change.object, view);
      } else if (change.kind === 'node') {
        this.#sources.updateNode(change.object.id, view);
        this.#node(change.object.id, view);
      }
    }
    return this.#edition !== before;
  }

  /** Nodes get the whole list, for their own tasks. Returns whether it has changed. */
  setSidelined(tasks: readonly SidelinedTask[]): boolean {
    const before = this.#sidelined.tasks;
    if (tasks === before) return false;
    this.#sidelined = { edition: this.#news(), tasks };
    for (const { serviceId } of [...before, ...tasks]) {
      const service = this.#services.get(serviceId);
      if (service !== undefined) this.#settle(serviceId, service);
    }
    return true;
  }

  /** The port is 0 for a node without a companion. Returns whether any route has changed. */
  setCompanionPort(nodeId: string, port: number, view: View): boolean {
    const before = this.#edition;
    if (port === 0) this.#companionPorts.delete(nodeId);
    else this.#companionPorts.set(nodeId, port);
    this.#node(nodeId, view);
    return this.#edition !== before;
  }

  /**
   * The encoded changes after an edition (0 for the complete table); undefined if there are none. Nodes at the same
   * edition share the message.
   */
  newsSince(known: number): Uint8Array | undefined {
    if (!this.#made.has(known)) this.#made.set(known, this.#make(known));
    return this.#made.get(known);
  }

  #make(known: number): Uint8Array | undefined {
    const complete = known < this.#floor;
    const since = complete ? 0 : known;
    const nodes = newer(this.#nodeNews, since);
    const services = newer(this.#serviceNews, since);
    const revoked = newer(this.#revoked, since);
    const sources = newer(this.#sourceNews, since);
    const isNothing = [nodes, services, revoked, sources].every(({ all }) => all.length === 0);
    const { edition, tasks: sidelined } = this.#sidelined;
    if (isNothing && !complete && edition <= since) return undefined;
    return RouteChanges.encode(
      RouteChanges.create({
        complete,
        nodes: nodes.there.map(([, node]) => node),
        removedNodes: complete ? [] : nodes.gone,
        services: services.there.map(([id, service]) => routeOf(id, service, sidelined)),
        removedServices: complete ? [] : services.gone,
        barredNodes: revoked.all,
        sources: sources.there.map(([source]) => source),
        removedSources: complete ? [] : sources.gone,
        ...(edition > since && { sidelined: { taskIds: sidelined.map(({ id }) => id) } }),
      }),
    );
  }

  #news(): number {
    this.#edition += 1;
    this.#made = new Map();
    return this.#edition;
  }

  #cluster(cluster: Cluster, view: View): void {
    this.#sources.updateCluster(cluster, view);
    // Removed nodes may no longer connect to other nodes' tasks.
    for (const id of Object.keys(cluster.blacklistedCertificates)) {
      if (!this.#revoked.has(id)) this.#revoked.set(id, { edition: this.#news(), value: true });
    }
  }

  #settle(id: string, value: Published | undefined): void {
    this.#serviceNews.set(id, { edition: this.#news(), value });
    if (this.#serviceNews.size > this.#services.size + GONE_MAX) this.#dropTombstones();
  }

  #dropTombstones(): void {
    this.#floor = this.#news();
    for (const news of [this.#serviceNews, this.#nodeNews, this.#sourceNews]) {
      for (const [key, entry] of news) if (entry.value === undefined) news.delete(key);
    }
  }

  #service(service: Service, view: View): void {
    const ports = routePorts(service);
    const known = this.#services.get(service.id);
    if (ports.length === 0) {
      if (known !== undefined) this.#forget(service.id, view);
      return;
    }
    const { name } = service.spec.annotations;
    const published = { name, ports, tasks: known?.tasks ?? new Map<string, number>() };
    this.#services.set(service.id, published);
    if (known === undefined) {
      for (const row of view.tasks.byService(service.id)) this.#count(published, row, 1, view);
    }
    this.#settle(service.id, published);
  }

  #forget(id: string, view: View): void {
    const known = this.#services.get(id);
    if (known === undefined) return;
    this.#services.delete(id);
    for (const [nodeId, count] of known.tasks) this.#weigh(nodeId, -count, view);
    this.#settle(id, undefined);
  }

  #count({ tasks }: Published, task: TaskRow, by: 1 | -1, view: View): void {
    if (!isBackend(task)) return;
    const count = (tasks.get(task.nodeId) ?? 0) + by;
    if (count > 0) tasks.set(task.nodeId, count);
    else tasks.delete(task.nodeId);
    this.#weigh(task.nodeId, by, view);
  }

  /** Only nodes with backends are listed. */
  #weigh(nodeId: string, by: number, view: View): void {
    const before = this.#load.get(nodeId) ?? 0;
    const now = before + by;
    if (now > 0) this.#load.set(nodeId, now);
    else this.#load.delete(nodeId);
    if (before > 0 !== now > 0) this.#node(nodeId, view);
  }

  #node(nodeId: string, view: View): void {
    const node = this.#load.has(nodeId) ? view.nodes.get(nodeId) : undefined;
    const value = node && routeNode(node, this.#companionPorts.get(nodeId) ?? 0);
    const old = this.#nodeNews.get(nodeId)?.value;
    if (deepEqual(old, value)) return;
    this.#nodeNews.set(nodeId, { edition: this.#news(), value });
  }
}

/** What changed after an edition. */
function newer<T>(
  news: ReadonlyMap<string, Entry<T>>,
  known: number,
): { all: string[]; there: [string, T][]; gone: string[] } {
  const found = { all: [] as string[], there: [] as [string, T][], gone: [] as string[] };
  for (const [id, { edition, value }] of news) {
    if (edition <= known) continue;
    found.all.push(id);
    if (value === undefined) found.gone.push(id);
    else found.there.push([id, value]);
  }
  return found;
}

function routeOf(
  id: string,
  { name, ports, tasks }: Published,
  sidelined: readonly SidelinedTask[],
): RouteService {
  const own = sidelined.filter(({ serviceId }) => serviceId === id);
  const counts = [...tasks].map(([nodeId, count]) => ({
    nodeId,
    count: own.reduce((left, task) => left - Number(task.nodeId === nodeId), count),
  }));
  return { id, name, ports, tasks: counts.filter(({ count }) => count > 0) };
}

/** A node's addresses. Undefined if it is down, unless it is held: other nodes may still reach it then. */
function routeNode(node: Node, companionPort: number): RouteNode | undefined {
  if (isGivenUp(node)) return undefined;
  const peer = meshAddress(node) ?? '';
  const engine = engineAddress(node) ?? '';
  return { id: node.id, peer, engine, companion: companionAddress(node, companionPort) };
}
