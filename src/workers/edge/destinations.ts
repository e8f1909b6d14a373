/** The backends of each routed port, on this node and on others, and the requests that wait for one. */
import type { EdgeBackends, EdgeNode, EdgePort } from '../../shared/wire/gen/edge.ts';
import { Suspects } from '../../shared/host/peers/core/choose.ts';
import { Hold } from '../../shared/host/peers/hold.ts';
import type { Backend, TaskRequest } from '../../shared/host/peers/http/attempt.ts';
import { Endpoint } from '../../shared/host/peers/http/endpoint.ts';
import type { Gateway } from '../../shared/host/peers/http/gateway.ts';
import { Balancer } from '../../shared/host/peers/http/balancer.ts';
import { Load } from '../../shared/host/peers/http/load.ts';
import type { Peers } from '../../shared/host/peers/peers.ts';
import type { BusyTasks } from './busy-tasks.ts';
import { PeerBackend } from './peer-backend.ts';

/** The backends of one port, in the order of preference. */
type Tiers = {
  readonly best: Balancer;
  /** The published ports of Docker Engines whose companions are in `best`. */
  readonly fallback: Balancer;
  /** Nodes that do not respond. */
  readonly silent: Balancer;
};

type Service = {
  readonly name: string;
  readonly isStopping: boolean;
  readonly ports: ReadonlyMap<number, Tiers>;
};

/** What outlasts an update of the backends. */
type Kept = {
  readonly engines: Map<string, Endpoint>;
  /** Of other nodes, for each port of a service. */
  readonly loads: Map<string, Load>;
};

export class Destinations {
  readonly #gateway: Gateway;
  readonly #peers: Peers;
  readonly #busy: BusyTasks;
  readonly #suspects = new Suspects();
  readonly #holds = new Map<string, Hold>();
  #services = new Map<string, Service>();
  #kept: Kept = { engines: new Map(), loads: new Map() };

  constructor(gateway: Gateway, peers: Peers, busy: BusyTasks) {
    this.#gateway = gateway;
    this.#peers = peers;
    this.#busy = busy;
  }

  /** Call when the leader's backends, the gateway's targets or the silent peers have changed. */
  update({ services, nodes }: EdgeBackends, ownId: string): void {
    const others = new Map(nodes.filter(({ id }) => id !== ownId).map((node) => [node.id, node]));
    const before = this.#kept;
    this.#kept = { engines: new Map(), loads: new Map() };
    this.#services = new Map();
    for (const { id, name, ports, tasks, isStopping } of services) {
      const tiersOf = (port: EdgePort): Tiers => {
        const local = this.#gateway.balancer(id, port.target)?.backends ?? [];
        const [remote, fallback, silent]: [Backend[], Backend[], Backend[]] = [[], [], []];
        for (const { nodeId, count } of tasks) {
          const [first, ...rest] = this.#waysTo(others.get(nodeId), id, port, before);
          if (first === undefined) continue;
          const tier = this.#peers.silent.has(nodeId) ? silent : remote;
          for (let left = count; left > 0; left -= 1) tier.push(first);
          fallback.push(...rest);
        }
        return {
          best: new Balancer(local, remote, this.#suspects),
          fallback: new Balancer([], fallback, this.#suspects),
          silent: new Balancer([], silent, this.#suspects),
        };
      };
      const byPort = new Map(ports.map((port) => [port.target, tiersOf(port)]));
      this.#services.set(id, { name, isStopping, ports: byPort });
    }
    for (const [key, endpoint] of before.engines)
      if (!this.#kept.engines.has(key)) endpoint.retire();
    for (const hold of this.#holds.values()) hold.release();
  }

  nameOf(serviceId: string): string {
    return this.#services.get(serviceId)?.name ?? serviceId;
  }

  /** Whether the service's only running tasks are about to stop. */
  isStopping(serviceId: string): boolean {
    return this.#services.get(serviceId)?.isStopping === true;
  }

  hasBackend(serviceId: string, port: number): boolean {
    if (this.isStopping(serviceId)) return false;
    return (this.#tiers(serviceId, port)?.best.backends.length ?? 0) > 0;
  }

  /** Another node is listed once for each of its tasks. */
  all({ serviceId, port }: TaskRequest): readonly Backend[] {
    return this.#tiers(serviceId, port)?.best.backends ?? [];
  }

  next(request: TaskRequest, tried?: ReadonlySet<string>): Backend | undefined {
    const tiers = this.#tiers(request.serviceId, request.port);
    const backend = tiers?.best.next(request, tried);
    if (backend instanceof Endpoint && this.#kept.loads.size > 0) this.#busy.observe(backend);
    if (backend !== undefined && !this.#suspects.has(backend.key, performance.now()))
      return backend;
    return tiers?.fallback.next(request, tried) ?? backend ?? tiers?.silent.next(request, tried);
  }

  failed({ key }: Backend): void {
    this.#suspects.mark(key, performance.now());
  }

  /** The backend has responded, so the requests that wait can try again. */
  succeeded({ key }: Backend, serviceId: string): void {
    this.#suspects.clear(key);
    this.#holds.get(serviceId)?.release();
  }

  /** Resolves with true when it is worth trying again, and with false at the deadline or if too many wait. */
  async wait(serviceId: string, untilMs: number, heldMax: number): Promise<boolean> {
    const hold = this.#holds.getOrInsertComputed(serviceId, () => new Hold());
    if (hold.size >= heldMax || performance.now() >= untilMs) return false;
    const mayTry = await hold.wait(untilMs);
    if (hold.size === 0 && this.#holds.get(serviceId) === hold) this.#holds.delete(serviceId);
    return mayTry;
  }

  #tiers(serviceId: string, port: number): Tiers | undefined {
    return this.#services.get(serviceId)?.ports.get(port);
  }

  readonly #hasOther = ({ serviceId, port }: TaskRequest, except: string): boolean => {
    const tiers = this.#tiers(serviceId, port);
    const isOther = ({ key }: Backend): boolean =>
      key !== except && !this.#suspects.has(key, performance.now());
    return [tiers?.best, tiers?.fallback].some((tier) => tier?.backends.some(isOther) === true);
  };

  readonly #isListed = ({ serviceId, port }: TaskRequest, wanted: string): boolean => {
    const tiers = this.#tiers(serviceId, port);
    return [tiers?.best, tiers?.silent].some(
      (tier) => tier?.backends.some(({ key }) => key === wanted) === true,
    );
  };

  #waysTo(
    node: EdgeNode | undefined,
    serviceId: string,
    { target, published }: EdgePort,
    before: Kept,
  ): Backend[] {
    if (node === undefined) return [];
    const { id: nodeId, peer: address, engine: host } = node;
    const way = {
      peer: { nodeId, address },
      peers: this.#peers,
      hasOther: this.#hasOther,
      isListed: this.#isListed,
    };
    const load = this.#kept.loads.getOrInsertComputed(
      `${nodeId} ${serviceId} ${target}`,
      (id) => before.loads.get(id) ?? new Load(),
    );
    const ways: Backend[] = address === '' ? [] : [new PeerBackend(serviceId, way, load)];
    if (host === '' || published === 0) return ways;
    const key = `${host} ${published}`;
    const open = (): Endpoint =>
      before.engines.get(key) ?? new Endpoint(key, { host, port: published });
    return [...ways, this.#kept.engines.getOrInsertComputed(key, open)];
  }
}
