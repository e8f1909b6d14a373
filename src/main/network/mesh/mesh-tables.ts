/** The routes, names and tunnel tables that the leader last sent to this node, and their stored form. */
import type { PortSource } from '../../../shared/lanes/mesh.ts';
import { deepEqual } from '../../../shared/kit/deep-equal.ts';
import { MachineTable } from '../../../shared/model/networks/machine-table.ts';
import { RouteTable } from '../../../shared/model/routes/route-table.ts';
import {
  Neighbours,
  type NeighbourTask,
  NetworkChanges,
  RouteChanges,
} from '../../../shared/wire/gen/routes.ts';

/**
 * The stored form is a header, then a complete `RouteChanges`, a complete `NetworkChanges` and `Neighbours`.
 * The header has the version, whether the managers send no routes, and the lengths of the first two messages.
 */
const HEADER = {
  version: 0,
  hasNoRoutes: 1,
  routesLength: 2,
  machinesLength: 6,
  bytes: 10,
} as const;
const VERSION = 1;
const EMPTY = new Uint8Array();

export class MeshTables {
  readonly routes = new RouteTable();
  readonly machines = new MachineTable();
  /** Called after each change. An urgent one has changed how an existing service's ports are served. */
  onChange: ((isUrgent: boolean) => void) | undefined;
  #neighbours: readonly NeighbourTask[] = [];
  #portSource: PortSource = 'routes';
  #areMachinesRestored = false;

  /** @throws Error when the bytes are not what `encode` returns */
  static decode(bytes: Buffer): MeshTables {
    const version = bytes.readUInt8(HEADER.version);
    if (version !== VERSION) throw new Error(`unsupported format version ${version}`);
    const routesEnd = HEADER.bytes + bytes.readUInt32LE(HEADER.routesLength);
    const machinesEnd = routesEnd + bytes.readUInt32LE(HEADER.machinesLength);
    const tables = new MeshTables();
    const routes = RouteChanges.decode(bytes.subarray(HEADER.bytes, routesEnd));
    if (routes.complete) tables.routes.merge(routes);
    tables.machines.merge(NetworkChanges.decode(bytes.subarray(routesEnd, machinesEnd)));
    tables.#neighbours = Neighbours.decode(bytes.subarray(machinesEnd)).tasks;
    tables.#portSource = bytes.readUInt8(HEADER.hasNoRoutes) === 1 ? 'tasks' : 'routes';
    tables.#areMachinesRestored = true;
    return tables;
  }

  /** Tasks of other nodes that share this node's engine. */
  get neighbours(): readonly NeighbourTask[] {
    return this.#neighbours;
  }

  get portSource(): PortSource {
    return this.#portSource;
  }

  /** True until a leader has replaced the machines that were read from the state directory. */
  get areMachinesRestored(): boolean {
    return this.#areMachinesRestored;
  }

  /** Whether the service of one of this host's tasks has another healthy task, on a node that is not down. */
  hasOtherBackend(taskId: string): boolean {
    const { virtualIps } = this.machines;
    return virtualIps.networks().some((networkId) => {
      const local = virtualIps.host(networkId);
      const serviceId = local?.task(taskId)?.places[0]?.serviceId;
      if (local === undefined || serviceId === undefined) return false;
      const isOther = ({ id, healthy, lastResort, places }: NeighbourTask): boolean =>
        id !== taskId && healthy && !lastResort && places[0]?.serviceId === serviceId;
      const hosts = [local, ...this.machines.hosts(networkId)];
      return hosts.some((host) => host.entries().some(({ task }) => isOther(task)));
    });
  }

  mergeRoutes(changes: RouteChanges): void {
    const isUrgent = changes.services.some(({ id, ports }) => {
      const known = this.routes.services.get(id);
      return known !== undefined && !deepEqual(known.ports, ports);
    });
    this.routes.merge(changes);
    this.#portSource = 'routes';
    this.onChange?.(isUrgent);
  }

  mergeNetworks(changes: NetworkChanges): void {
    this.machines.merge(changes);
    this.#areMachinesRestored = false;
    this.onChange?.(false);
  }

  setNeighbours(tasks: readonly NeighbourTask[]): void {
    this.#neighbours = tasks;
    this.onChange?.(false);
  }

  /** The node's manager sends no routes, as Docker's do not. */
  noRoutes(): void {
    if (this.#portSource !== 'routes') return;
    this.#portSource = 'both';
    this.onChange?.(false);
  }

  /**
   * Docker's managers never correct a table. Under them only the routes are stored, and after a restart they
   * only restrict the addresses of this node's own ports.
   */
  encode(): Buffer {
    const hasNoRoutes = this.#portSource !== 'routes';
    const routes = this.routes.isLoaded ? this.routes.complete() : EMPTY;
    const machines = hasNoRoutes ? EMPTY : this.machines.complete();
    const neighbours = hasNoRoutes ? EMPTY : Neighbours.encode({ tasks: this.#neighbours });
    const header = Buffer.alloc(HEADER.bytes);
    header.writeUInt8(VERSION, HEADER.version);
    header.writeUInt8(Number(hasNoRoutes), HEADER.hasNoRoutes);
    header.writeUInt32LE(routes.length, HEADER.routesLength);
    header.writeUInt32LE(machines.length, HEADER.machinesLength);
    return Buffer.concat([header, routes, machines, neighbours]);
  }
}
