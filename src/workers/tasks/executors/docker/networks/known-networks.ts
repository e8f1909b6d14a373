/**
 * Inspects the engine's networks, and remembers the bridges that are interfaces of this host. Such a bridge needs
 * no further call while its interface exists and the engine has not restarted: its settings cannot change, and
 * the engine deletes the interface with the network.
 */
import type Docker from 'dockerode';
import type { Cancellation } from '../../../../../shared/host/tasks/cancellation.ts';
import { callOptional } from '../../../../../shared/host/docker/calls.ts';
import type { EngineEvents } from '../events.ts';
import { bridgeInterface, hasInterface } from '../../../../../shared/host/docker/reach.ts';

export type InspectedNetwork = Pick<
  Docker.NetworkInspectInfo,
  'Id' | 'IPAM' | 'Labels' | 'Options'
>;

type Known = { readonly found: InspectedNetwork; readonly connection: object };

export class KnownNetworks {
  readonly #docker: Docker;
  readonly #events: Pick<EngineEvents, 'connection'> | undefined;
  readonly #known = new Map<string, Known>();

  /** @param events without it, nothing is remembered */
  constructor(docker: Docker, events: Pick<EngineEvents, 'connection'> | undefined) {
    this.#docker = docker;
    this.#events = events;
  }

  /** Returns the same object for as long as the network is remembered. */
  async inspect(name: string, cancellation: Cancellation): Promise<InspectedNetwork | undefined> {
    const connection = await this.#events?.connection();
    const holds = (known: Known): boolean =>
      known.connection === connection && hasInterface(bridgeInterface(known.found));
    const known = this.#known.get(name);
    if (known !== undefined && holds(known)) return known.found;
    for (const [key, each] of this.#known) if (!holds(each)) this.#known.delete(key);
    const network = this.#docker.getNetwork(name);
    const answer = await callOptional(async () => network.inspect(), cancellation);
    if (answer === undefined) return undefined;
    const { Id, IPAM, Labels, Options } = answer;
    const found = { Id, IPAM, Labels, Options };
    if (connection !== undefined) this.#known.set(name, { found, connection });
    return found;
  }
}
