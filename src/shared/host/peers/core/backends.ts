/**
 * The backends for a connection: local tasks as their controllers report them, and remote tasks as the leader
 * counts them (MSH1, MSH4 and VIP15). Pure.
 */
import type { OpenTask, PortSource, ReturnPath } from '../../../lanes/mesh.ts';
import { addressesOf } from '../../../model/networks/port-options.ts';
import { RouteTable } from '../../../model/routes/route-table.ts';
import type { RoutePort } from '../../../wire/gen/routes.ts';

export type Backend =
  | {
      readonly to: 'task';
      readonly key: string;
      readonly host: string;
      readonly port: number;
      readonly returnPath?: ReturnPath;
    }
  /** A node that forwards the connection to one of its `weight` tasks. */
  | {
      readonly to: 'peer';
      readonly key: string;
      readonly address: string;
      readonly weight: number;
    }
  /** A Docker Engine, which forwards it through its own routing mesh. */
  | {
      readonly to: 'engine';
      readonly key: string;
      readonly host: string;
      readonly port: number;
      readonly weight: number;
      /** `host:port` of its companion, which is tried like a peer. */
      readonly companion?: string;
    };

/** A port that this node listens on. */
export type ServedPort = RoutePort & { readonly serviceId: string };

/** Identifies a service's port between nodes. */
export type Destination = Pick<ServedPort, 'serviceId' | 'protocol' | 'target'> & {
  /** The client that asks for it, as `callerOf` names it. */
  readonly caller?: string | undefined;
  /** The IPv4 client whose address the task is to see (MSH41). */
  readonly client?: { readonly address: string; readonly port: number } | undefined;
};

type Known = OpenTask & { readonly isDraining: boolean };

export class Backends {
  readonly routes = new RouteTable();
  source: PortSource = 'routes';
  /** Paused tasks whose services have others that serve (MSH40). */
  sidelined: ReadonlySet<string> = new Set();
  readonly #nodeId: () => string;
  readonly #tasks = new Map<string, Known>();
  readonly #byService = new Map<string, Set<string>>();

  constructor(nodeId: () => string) {
    this.#nodeId = nodeId;
  }

  open(task: OpenTask): void {
    this.#tasks.set(task.taskId, { ...task, isDraining: false });
    const ids = this.#byService.get(task.serviceId) ?? new Set();
    this.#byService.set(task.serviceId, ids.add(task.taskId));
  }

  drain(taskId: string): void {
    const task = this.#tasks.get(taskId);
    if (task !== undefined) this.#tasks.set(taskId, { ...task, isDraining: true });
  }

  gone(taskId: string): void {
    const task = this.#tasks.get(taskId);
    if (task === undefined) return;
    this.#tasks.delete(taskId);
    const ids = this.#byService.get(task.serviceId);
    if (ids?.delete(taskId) === true && ids.size === 0) this.#byService.delete(task.serviceId);
  }

  portsOf(taskId: string): OpenTask['ports'] {
    return this.#tasks.get(taskId)?.ports ?? [];
  }

  /** Every port to serve (MSH11, MSH62, MSH63). */
  ports(): readonly ServedPort[] {
    const { isLoaded, services } = this.routes;
    const routed = [...services.values()].flatMap(({ id, ports }) =>
      ports.map((port) => ({ ...port, serviceId: id })),
    );
    if (this.source === 'routes') {
      // A service's address can change without new tasks, so a task's labels may be too wide. Loopback never is.
      return isLoaded ? routed : this.#ownPorts([]).flatMap(loopbackOnly);
    }
    const own = this.#ownPorts(routed);
    if (this.source === 'tasks') return own;
    const taken = new Set(own.map(keyOf));
    return [...routed.filter((port) => !taken.has(keyOf(port))), ...own];
  }

  /** The ports of this node's tasks, each on the narrowest address that a task or a route gives it. */
  #ownPorts(routed: readonly ServedPort[]): readonly ServedPort[] {
    const own = [...this.#tasks.values()].flatMap(({ serviceId, ports }) =>
      ports
        .filter(({ published }) => published > 0)
        .map(({ published, target, protocol, options }) => ({
          serviceId,
          published,
          target,
          protocol,
          ...options,
        })),
    );
    const routes = new Map(routed.map((port) => [keyOf(port), port]));
    return [...Map.groupBy(own, keyOf)].flatMap(([key, ports]) => {
      const newest = ports.at(-1);
      if (newest === undefined) return [];
      const route = routes.get(key);
      const isRouted = route?.serviceId === newest.serviceId;
      const all = isRouted ? [...ports, route] : ports;
      const address = narrowest(all);
      const port = isRouted && this.source === 'both' ? route : newest;
      if (address === undefined) return [];
      const otherAddresses = sharedAddresses(all).filter((other) => other !== address);
      return [{ ...port, target: newest.target, address, otherAddresses }];
    });
  }

  /** The local tasks that accept new connections. */
  here(destination: Destination): readonly Backend[] {
    const ready = this.#local(destination, 'ports');
    const usesStarting = ready.length === 0 && this.#listsStarting(destination.serviceId);
    return usesStarting ? this.#local(destination, 'startingPorts') : ready;
  }

  /** The IDs of the local starting tasks whose service the leader lists with other tasks. */
  unusedStartingTasks(): readonly string[] {
    return [...this.#tasks.values()]
      .filter((task) => task.startingPorts !== undefined && !this.#listsStarting(task.serviceId))
      .map(({ taskId }) => taskId);
  }

  #listsStarting(serviceId: string): boolean {
    return this.source === 'routes' && this.routes.services.get(serviceId)?.starting === true;
  }

  #local(
    { serviceId, protocol, target }: Destination,
    kind: 'ports' | 'startingPorts',
  ): readonly Backend[] {
    return [...(this.#byService.get(serviceId) ?? [])].flatMap((taskId): Backend[] => {
      const task = this.#tasks.get(taskId);
      if (task === undefined || task.isDraining || this.sidelined.has(taskId)) return [];
      const port = task[kind]?.find((p) => p.target === target && p.protocol === protocol);
      if (port === undefined) return [];
      const { host, returnPath } = port;
      return [
        { to: 'task', key: taskId, host, port: port.port, ...(returnPath && { returnPath }) },
      ];
    });
  }

  /** Whether the leader counts healthy tasks of the service on this node, and no controller has reported one yet. */
  lacksOwnTasks(serviceId: string): boolean {
    if (this.source === 'tasks' || this.#byService.has(serviceId)) return false;
    if (this.#listsStarting(serviceId)) return false;
    const tasks = this.routes.services.get(serviceId)?.tasks ?? [];
    return tasks.some(({ nodeId }) => nodeId === this.#nodeId());
  }

  /** All backends in the cluster that accept new connections on this port. */
  everywhere(port: ServedPort): readonly Backend[] {
    if (this.source === 'tasks') return this.here(port);
    // This node knows that its task is ready before the leader does.
    const ready = this.#listsStarting(port.serviceId) ? this.#local(port, 'ports') : [];
    if (ready.length > 0) return ready;
    const tasks = this.routes.services.get(port.serviceId)?.tasks ?? [];
    const elsewhere = tasks.flatMap(({ nodeId, count }): Backend[] => {
      const node = this.routes.nodes.get(nodeId);
      if (node === undefined || nodeId === this.#nodeId()) return [];
      const common = { key: nodeId, weight: count };
      if (node.peer !== '') return [{ ...common, to: 'peer', address: node.peer }];
      if (node.engine === '') return [];
      const { engine: host, companion } = node;
      return [
        {
          ...common,
          to: 'engine',
          host,
          port: port.published,
          ...(companion !== '' && { companion }),
        },
      ];
    });
    return [...this.here(port), ...elsewhere];
  }
}

const keyOf = ({ published, protocol }: ServedPort): string => `${published}/${protocol}`;

const isLoopback = (address: string): boolean => address.startsWith('127.') || address === '::1';

function loopbackOnly(port: ServedPort): ServedPort | [] {
  const addresses = addressesOf(port).filter(isLoopback);
  const address = addresses.pop();
  return address === undefined ? [] : { ...port, address, otherAddresses: addresses };
}

/** The addresses that every port names, leaving out the ports that name none. */
function sharedAddresses(ports: readonly ServedPort[]): readonly string[] {
  const [first = [], ...rest] = ports.map(addressesOf).filter(({ length }) => length > 0);
  return first.filter((address) => rest.every((other) => other.includes(address)));
}

/** Empty for all addresses; undefined when the ports name different ones, and none of them is loopback. */
function narrowest(ports: readonly ServedPort[]): string | undefined {
  const named = [...new Set(ports.map(({ address }) => address))].filter((one) => one !== '');
  const specific = named.filter((one) => one !== '0.0.0.0' && one !== '::');
  if (specific.length > 1) return specific.findLast(isLoopback);
  return specific[0] ?? named.at(-1) ?? '';
}
