/** The DNS name table of this node: what a name means to a given container (SPEC.md, NAM rules). Pure. */
import {
  type NamedAttachment,
  type NamedTask,
  namedTask,
} from '../../../shared/model/networks/named-tasks.ts';
import { TASKS_PREFIX } from '../../../shared/model/networks/named-places.ts';
import type { HostTask } from '../../../shared/model/networks/host-tasks.ts';
import { endsWithHash, storedName } from '../../../shared/model/stack-names.ts';
import type { VirtualIp } from '../../../shared/wire/gen/routes.ts';

/** How long a service name stays known after its last task: the replacement may be on its way. */
export const REMEMBER_MS = 10_000;

/** A container that sends a query. */
export type DnsClient = {
  /** The network at whose gateway the query arrived. */
  readonly networkId: string;
  /** The source address. */
  readonly from: string;
};

/** Returns a service's virtual IP on a network, but only while this node serves it. */
export type VirtualIps = (networkId: string, serviceId: string) => string | undefined;

type ListVirtualIps = (networkId: string) => Iterable<Pick<VirtualIp, 'name' | 'address'>>;

/** One task on one network. */
type Endpoint = { readonly place: NamedAttachment; task: NamedTask };

type ClientNetwork = Pick<NamedAttachment, 'networkId' | 'networkName' | 'isInternal'>;

/** `asker` is the ID of the client's task. */
type Lookup = { readonly nowMs: number; readonly asker: string | undefined };

/** What one network knows of a name. */
type Match = {
  readonly serviceIds: readonly string[];
  readonly addresses: readonly string[];
  /** The name is that of a service without a healthy task on this network. */
  readonly isDown?: boolean;
};

/** Endpoints by network and key. Keys are case-insensitive. */
class Index {
  readonly #entries = new Map<string, Set<Endpoint>>();
  readonly #keysOf: (place: NamedAttachment) => readonly string[];

  constructor(keysOf: (place: NamedAttachment) => readonly string[]) {
    this.#keysOf = keysOf;
  }

  get(networkId: string, key: string): readonly Endpoint[] {
    return [...(this.#entries.get(keyOf(networkId, key)) ?? [])];
  }

  add(endpoint: Endpoint): void {
    for (const key of this.#keys(endpoint)) {
      this.#entries.getOrInsertComputed(key, () => new Set()).add(endpoint);
    }
  }

  delete(endpoint: Endpoint): void {
    for (const key of this.#keys(endpoint)) {
      const endpoints = this.#entries.get(key);
      endpoints?.delete(endpoint);
      if (endpoints?.size === 0) this.#entries.delete(key);
    }
  }

  #keys({ place }: Endpoint): readonly string[] {
    return this.#keysOf(place).map((key) => keyOf(place.networkId, key));
  }
}

export class NameTable {
  /** This node's tasks, by ID. */
  readonly #own = new Map<string, readonly Endpoint[]>();
  /** By network: how many of this node's tasks are on it. */
  readonly #ownCounts = new Map<string, number>();
  /** The tasks of other nodes of this engine. A place that has not changed is the same object, and is not indexed again. */
  #others = new Map<NamedAttachment, Endpoint>();
  /** The tasks of other hosts. */
  readonly #remote = new Map<HostTask, readonly Endpoint[]>();
  readonly #draining = new Set<string>();
  readonly #byService = new Index(serviceNames);
  readonly #byTask = new Index(({ taskNames }) => taskNames);
  readonly #byAddress = new Index(({ addresses }) => addresses);
  /** Service names of tasks that are gone, by `network/name`, in order of expiry. */
  readonly #remembered = new Map<string, { serviceId: string; untilMs: number }>();
  #virtualIps: VirtualIps = () => undefined;
  #listVirtualIps: ListVirtualIps | undefined;

  setVirtualIps(virtualIps: VirtualIps, list?: ListVirtualIps): void {
    this.#listVirtualIps = list;
    this.#virtualIps = virtualIps;
  }

  /** Adds or replaces a task of this node. */
  update(task: NamedTask): void {
    for (const endpoint of this.#own.get(task.taskId) ?? []) this.#delete(endpoint);
    const endpoints = task.places.map((place) => this.#add(task, place));
    this.#setOwn(task.taskId, endpoints);
  }

  /** The task is about to stop: names no longer resolve to it. */
  drain(taskId: string): void {
    if (this.#own.has(taskId)) this.#draining.add(taskId);
  }

  gone(taskId: string, nowMs: number): void {
    this.#retire(this.#own.get(taskId) ?? [], nowMs);
    this.#setOwn(taskId, undefined);
    this.#draining.delete(taskId);
  }

  /** Adds or removes a task of another host. */
  setRemote(entry: HostTask, isPresent: boolean, nowMs: number): void {
    const old = this.#remote.get(entry);
    if (old !== undefined) this.#retire(old, nowMs);
    if (!isPresent) return void this.#remote.delete(entry);
    const task = namedTask(entry.task);
    const endpoints = task.places.map((place) => this.#add(task, place));
    this.#remote.set(entry, endpoints);
  }

  /** Replaces the tasks of the other nodes of this engine. */
  updateOthers(tasks: readonly NamedTask[], nowMs: number): void {
    const before = this.#others;
    this.#others = new Map();
    for (const task of tasks) {
      for (const place of task.places) {
        const endpoint = before.get(place) ?? this.#add(task, place);
        endpoint.task = task;
        before.delete(place);
        this.#others.set(place, endpoint);
      }
    }
    this.#retire(before.values(), nowMs);
  }

  /** The networks on which this node has tasks. */
  networks(): ReadonlySet<string> {
    return new Set(this.#ownCounts.keys());
  }

  /** Whether another node of this engine has a task on the network. */
  hasNeighbourOn(networkId: string): boolean {
    return this.#others.keys().some((place) => place.networkId === networkId);
  }

  /** The addresses that come first if an answer has them: a server listens on the first address of its name. */
  preferredAddresses(client: DnsClient, name: string): readonly string[] {
    const task = this.#endpointOf(client)?.task;
    if (task?.hasComposeDefaults !== true || name.toLowerCase().startsWith(TASKS_PREFIX)) return [];
    return task.places.flatMap(({ addresses }) => addresses);
  }

  /** Whether the client may resolve outside names through the host's resolver. */
  usesHostDns(client: DnsClient): boolean {
    return this.#endpointOf(client)?.place.usesHostDns === true;
  }

  /** The addresses of a name: empty while it has no usable task, undefined for an unknown name. */
  find(client: DnsClient, name: string, nowMs: number): readonly string[] | undefined {
    const networks = this.#networksOf(client);
    const lower = name.toLowerCase();
    const lookup = { nowMs, asker: this.#endpointOf(client)?.task.taskId };
    const plain = networks.flatMap(({ networkId }) => this.#match(networkId, lower, lookup) ?? []);
    const qualified = ({ networkId, networkName }: ClientNetwork): Match | [] => {
      const host = withoutNetwork(name, networkName);
      return host === undefined ? [] : (this.#match(networkId, host.toLowerCase(), lookup) ?? []);
    };
    const matches = plain.length > 0 ? plain : networks.flatMap(qualified);
    const [first] = matches;
    if (first === undefined) return undefined;
    // A later network may supply the same service, but never another service with the same name.
    const usable = matches.filter(
      ({ serviceIds, addresses }) =>
        addresses.length > 0 && serviceIds.every((id) => first.serviceIds.includes(id)),
    );
    const best = usable.find(({ isDown }) => isDown !== true) ?? usable[0];
    return [...new Set(best?.addresses)];
  }

  /** The name of the task with this address, as `CONTAINER.NETWORK`, or `SERVICE.NETWORK` for a virtual IP. */
  nameOf(client: DnsClient, address: string): string | undefined {
    for (const { networkId, networkName } of this.#networksOf(client)) {
      const place = this.#endpointOf({ networkId, from: address })?.place;
      const name = place?.taskNames[0];
      if (place !== undefined && name !== undefined) return `${name}.${place.networkName}`;
      const service = Iterator.from(this.#listVirtualIps?.(networkId) ?? []).find(
        (each) => each.address === address,
      );
      if (service !== undefined && networkName !== '') return `${service.name}.${networkName}`;
    }
    return undefined;
  }

  #match(networkId: string, name: string, lookup: Lookup): Match | undefined {
    const service = this.#service(networkId, name, lookup, this.#virtualIps);
    if (service !== undefined) return service;
    if (name.startsWith(TASKS_PREFIX)) {
      const tasks = this.#service(networkId, name.slice(TASKS_PREFIX.length), lookup);
      if (tasks !== undefined) return tasks;
    }
    const endpoints = this.#byTask.get(networkId, name);
    if (endpoints.length === 0) return undefined;
    // Peers of a clustered program need each other's hostnames in order to become healthy.
    const healthy = endpoints.filter((endpoint) => this.#isHealthy(endpoint));
    return {
      serviceIds: endpoints.map(({ place }) => place.serviceId),
      addresses: (healthy.length > 0 ? healthy : endpoints).flatMap(({ place }) => place.addresses),
    };
  }

  #service(
    networkId: string,
    name: string,
    { nowMs, asker }: Lookup,
    virtualIps?: VirtualIps,
  ): Match | undefined {
    const endpoints = this.#byService.get(networkId, name);
    const services = Map.groupBy(endpoints, ({ place }) => place.serviceId);
    if (services.size === 0) {
      const remembered = this.#remembered.get(keyOf(networkId, name));
      if (remembered === undefined || remembered.untilMs <= nowMs) return undefined;
      services.set(remembered.serviceId, []);
    }
    const healthy = endpoints.filter((endpoint) => this.#isHealthy(endpoint));
    const starting = endpoints.filter((endpoint) => this.#isStarting(endpoint));
    const own = starting.filter(({ task }) => task.taskId === asker);
    // Its health check must test the task itself, and a virtual IP could lead to another.
    if (own.some(({ place }) => virtualIps?.(networkId, place.serviceId) !== undefined))
      return {
        serviceIds: [...services.keys()],
        addresses: own.flatMap(({ place }) => place.addresses),
      };
    const self = virtualIps && findSelf(endpoints, asker);
    const serving = healthy.length > 0 ? [...own, ...healthy] : starting;
    const usable =
      self === undefined
        ? serving
        : [self, ...serving.filter((other) => slotOf(other) !== slotOf(self))];
    // Of several services with one alias, those without a usable task are left out.
    const answering =
      usable.length > 0 ? Map.groupBy(usable, ({ place }) => place.serviceId) : services;
    const addresses = [...answering].flatMap(([serviceId, tasks]) => {
      const virtualIp = virtualIps?.(networkId, serviceId);
      if (virtualIp !== undefined && serviceId !== self?.place.serviceId) return [virtualIp];
      return usable.length > 0 ? tasks.flatMap(({ place }) => place.addresses) : [];
    });
    return {
      serviceIds: [...services.keys()],
      addresses,
      isDown: healthy.length === 0 && self === undefined,
    };
  }

  #isHealthy({ task }: Endpoint): boolean {
    return task.isHealthy && !this.#draining.has(task.taskId);
  }

  #isStarting({ task }: Endpoint): boolean {
    return task.isStarting === true && !this.#draining.has(task.taskId);
  }

  /** An address is briefly listed twice when it is reused; the newer entry is the current one. */
  #endpointOf({ networkId, from }: DnsClient): Endpoint | undefined {
    return this.#byAddress.get(networkId, from).at(-1);
  }

  /** In Docker's order of precedence: by name, with internal networks last. */
  #networksOf(client: DnsClient): readonly ClientNetwork[] {
    const places = this.#endpointOf(client)?.task.places;
    if (places === undefined) {
      return [{ networkId: client.networkId, networkName: '', isInternal: false }];
    }
    return places.toSorted(
      (a, b) =>
        Number(a.isInternal) - Number(b.isInternal) ||
        Number(a.networkName > b.networkName) - Number(a.networkName < b.networkName),
    );
  }

  #setOwn(taskId: string, endpoints: readonly Endpoint[] | undefined): void {
    const count = ({ place: { networkId } }: Endpoint, step: number): void => {
      const total = (this.#ownCounts.get(networkId) ?? 0) + step;
      if (total > 0) this.#ownCounts.set(networkId, total);
      else this.#ownCounts.delete(networkId);
    };
    for (const endpoint of endpoints ?? []) count(endpoint, 1);
    for (const endpoint of this.#own.get(taskId) ?? []) count(endpoint, -1);
    if (endpoints === undefined) this.#own.delete(taskId);
    else this.#own.set(taskId, endpoints);
  }

  #add(task: NamedTask, place: NamedAttachment): Endpoint {
    const endpoint = { task, place };
    for (const index of [this.#byService, this.#byTask, this.#byAddress]) index.add(endpoint);
    return endpoint;
  }

  #delete(endpoint: Endpoint): void {
    for (const index of [this.#byService, this.#byTask, this.#byAddress]) index.delete(endpoint);
  }

  /** Deletes the endpoints, and remembers their service names for a while. */
  #retire(endpoints: Iterable<Endpoint>, nowMs: number): void {
    for (const [key, { untilMs }] of this.#remembered) {
      if (untilMs > nowMs) break;
      this.#remembered.delete(key);
    }
    for (const endpoint of endpoints) {
      this.#delete(endpoint);
      const { networkId, serviceId } = endpoint.place;
      for (const name of serviceNames(endpoint.place)) {
        const key = keyOf(networkId, name);
        this.#remembered.delete(key);
        this.#remembered.set(key, { serviceId, untilMs: nowMs + REMEMBER_MS });
      }
    }
  }
}

/** The `NAME` of `NAME.NETWORK`. The network may have its name from a Compose file, which is stored with a hash. */
function withoutNetwork(name: string, networkName: string): string | undefined {
  const suffix = `.${networkName.toLowerCase()}`;
  if (name.toLowerCase().endsWith(suffix)) return name.slice(0, -suffix.length);
  if (!endsWithHash(networkName)) return undefined;
  for (const { index } of name.matchAll(/\./g)) {
    const rest = name.slice(index + 1);
    if ([rest, rest.toLowerCase()].some((each) => storedName(each) === networkName))
      return name.slice(0, index);
  }
  return undefined;
}

/** The asking task, if the name must resolve to its address (NAM15). With Swarm's defaults, replicas keep their virtual IP. */
function findSelf(endpoints: readonly Endpoint[], asker: string | undefined): Endpoint | undefined {
  const self = endpoints.find(({ task }) => task.taskId === asker);
  return self?.task.hasComposeDefaults === true || endpoints.length === 1 ? self : undefined;
}

/** The container's name without the task ID, which a task shares with its replacement. */
const slotOf = ({ place, task }: Endpoint): string =>
  place.taskNames[0]?.replace(task.taskId, '') ?? task.taskId;

const keyOf = (networkId: string, name: string): string => `${networkId}/${name.toLowerCase()}`;

/** Without the `tasks.` forms, which lookups derive. */
const serviceNames = ({ names }: NamedAttachment): readonly string[] =>
  names.filter(
    (name) => !name.startsWith(TASKS_PREFIX) || !names.includes(name.slice(TASKS_PREFIX.length)),
  );
