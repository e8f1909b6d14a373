/** The backends of each routed port, on this node and on others, and the requests that wait for one. */
import type { EdgeBackends, EdgeNode, EdgePort } from '../../shared/wire/gen/edge.ts';
import { Suspects } from '../../shared/host/peers/core/choose.ts';
import { Hold } from '../../shared/host/peers/hold.ts';
import type { Backend } from '../../shared/host/peers/http/attempt.ts';
import { Endpoint } from '../../shared/host/peers/http/endpoint.ts';
import type { Gateway } from '../../shared/host/peers/http/gateway.ts';
import { Rotation } from '../../shared/host/peers/http/rotation.ts';
import type { Peers } from '../../shared/host/peers/peers.ts';
import { PeerBackend } from './peer-backend.ts';

type Service = {
  readonly name: string;
  readonly rotations: ReadonlyMap<number, Rotation>;
  /** The published ports of Docker Engines whose companions are in the rotation. */
  readonly fallbacks: ReadonlyMap<number, Rotation>;
};

export class Destinations {
  readonly #gateway: Gateway;
  readonly #peers: Peers;
  readonly #suspects = new Suspects();
  readonly #holds = new Map<string, Hold>();
  #services = new Map<string, Service>();
  #engines = new Map<string, Endpoint>();

  constructor(gateway: Gateway, peers: Peers) {
    this.#gateway = gateway;
    this.#peers = peers;
  }

  /** Call when the leader's backends or the gateway's targets have changed. */
  update({ services, nodes }: EdgeBackends, ownId: string): void {
    const others = new Map(nodes.filter(({ id }) => id !== ownId).map((node) => [node.id, node]));
    const before = this.#engines;
    this.#engines = new Map();
    this.#services = new Map();
    for (const { id, name, ports, tasks } of services) {
      const [rotations, fallbacks] = [new Map<number, Rotation>(), new Map<number, Rotation>()];
      for (const port of ports) {
        const own = this.#gateway.rotation(id, port.target)?.backends ?? [];
        const ways = tasks.map(({ nodeId, count }) => {
          const [best, ...rest] = this.#waysTo(others.get(nodeId), id, port, before);
          return {
            best: best === undefined ? [] : Array.from({ length: count }, () => best),
            rest,
          };
        });
        const first = [...own, ...ways.flatMap(({ best }) => best)];
        const last = ways.flatMap(({ rest }) => rest);
        rotations.set(port.target, new Rotation(first, this.#suspects));
        fallbacks.set(port.target, new Rotation(last, this.#suspects));
      }
      this.#services.set(id, { name, rotations, fallbacks });
    }
    for (const [key, endpoint] of before) if (!this.#engines.has(key)) endpoint.retire();
    for (const hold of this.#holds.values()) hold.release();
  }

  nameOf(serviceId: string): string {
    return this.#services.get(serviceId)?.name ?? serviceId;
  }

  hasBackend(serviceId: string, port: number): boolean {
    return (this.#services.get(serviceId)?.rotations.get(port)?.backends.length ?? 0) > 0;
  }

  next(serviceId: string, port: number, tried: ReadonlySet<string> | undefined) {
    const service = this.#services.get(serviceId);
    const backend = service?.rotations.get(port)?.next(tried);
    if (backend !== undefined && !this.#suspects.has(backend.key, performance.now()))
      return backend;
    return service?.fallbacks.get(port)?.next(tried) ?? backend;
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

  #waysTo(
    node: EdgeNode | undefined,
    serviceId: string,
    { published }: EdgePort,
    known: ReadonlyMap<string, Endpoint>,
  ): Backend[] {
    if (node === undefined) return [];
    const { id: nodeId, peer: address, engine: host } = node;
    const ways: Backend[] =
      address === '' ? [] : [new PeerBackend({ nodeId, address }, serviceId, this.#peers)];
    if (host === '' || published === 0) return ways;
    const key = `${host} ${published}`;
    const open = (): Endpoint => known.get(key) ?? new Endpoint(key, { host, port: published });
    return [...ways, this.#engines.getOrInsertComputed(key, open)];
  }
}
