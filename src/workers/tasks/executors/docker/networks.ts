/**
 * The bridges on this engine that stand for networks of the cluster, their tunnels to other machines, and how
 * containers find each other there: by the mesh, which tells them of healthy tasks alone, or where it cannot answer by the engine's
 * aliases. That is decided once for a bridge, before its first container, and stands in its labels.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type Docker from 'dockerode';
import { namedPlaces } from '../../../../shared/model/named-places.ts';
import type { NetworkAttachment, Task } from '../../../../shared/wire/gen/objects.ts';
import type { Names } from '../../names.ts';
import type { Cancellation } from '../cancellation.ts';
import { TemporaryError } from '../errors.ts';
import type { ExecutorLog } from '../executor.ts';
import { call, callOptional, EngineError, ignoring } from './calls.ts';
import { type Door, letIn, shutOut } from './firewall.ts';
import { HostNetworks } from './host-networks.ts';
import { repairMacAddresses } from './mac-repair.ts';
import {
  bridgeName,
  bridgesByCall,
  bridgeSettings,
  endpointSettings,
  NAMES_LABEL,
  networkSettings,
} from './network-settings.ts';
import { bridgeInterface, hasBridgesHere } from './reach.ts';
import { machineResolvers } from './resolvers.ts';
import { canTunnel, closeTunnel, openTunnel, sizeOptions } from './tunnel.ts';

type Inspected = Pick<Docker.NetworkInspectInfo, 'Id' | 'IPAM' | 'Labels' | 'Options'>;

/** By bridge: where its containers ask for names, if the mesh answers there. */
export type Doors = ReadonlyMap<string, Door>;

type Removal = 'removed' | 'in use' | 'gone';

const MAKING_TRIES = 5;
/** An engine makes a bridge in a fraction of a second. */
const APPEARING_LOOKS = 20;
const APPEARING_PERIOD_MS = 100;

export type NetworkParts = {
  readonly docker: Docker;
  readonly log: ExecutorLog;
  readonly names: Names;
};

const isForMesh = ({ Labels }: Inspected): boolean => Labels?.[NAMES_LABEL] === 'mesh';

/** The same settings for a container that asks the mesh for names, where that answers. */
export function asking(
  task: Task,
  doors: Doors,
  settings: Docker.ContainerCreateOptions,
): Docker.ContainerCreateOptions {
  const { bridges } = networkSettings(task);
  const [door] = bridges.flatMap((one) => doors.get(bridgeName(one)) ?? []);
  if (door === undefined) return settings;
  const { HostConfig = {}, NetworkingConfig } = settings;
  const asked = HostConfig.Dns ?? [];
  const others = asked.length > 0 ? asked : machineResolvers();
  // An engine asks three servers at most: where one would be left over, a name gets twice the time.
  const ours = others.length > 1 ? [door.gateway] : [door.gateway, door.gateway];
  const Dns = [...ours, ...others];
  const endpoints = Object.entries(NetworkingConfig?.EndpointsConfig ?? {}).map(
    ([name, endpoint]) =>
      [name, doors.has(name) ? { ...endpoint, Aliases: [] } : endpoint] as const,
  );
  return {
    ...settings,
    HostConfig: { ...HostConfig, Dns },
    NetworkingConfig: { EndpointsConfig: Object.fromEntries(endpoints) },
  };
}

export class EngineNetworks {
  readonly host: HostNetworks;
  readonly #parts: NetworkParts;
  /** Bridges that are being made: two tasks must not make one twice. */
  readonly #making = new Map<string, Promise<Door | undefined>>();
  /** Bridges that are being removed: the next is made when the tunnel of the last is closed. */
  readonly #removing = new Map<string, Promise<unknown>>();
  readonly #doors = new Map<string, Door>();

  #canTunnel: Promise<boolean> | undefined;

  constructor(parts: NetworkParts) {
    this.#parts = parts;
    this.host = new HostNetworks(parts.docker);
  }

  /** Whether bridges can have tunnels to other machines. */
  canTunnel(): Promise<boolean> {
    this.#canTunnel ??= hasBridgesHere(this.#parts.docker).then((isHere) => isHere && canTunnel());
    return this.#canTunnel;
  }

  /**
   * Sees to it that the task's bridges are there, and that it can ask for names. Its container is made by
   * the doors that are returned: they hold also for a bridge that goes meanwhile, and is made again.
   */
  async ensure(task: Task, cancellation: Cancellation): Promise<Doors> {
    const doors = new Map<string, Door>();
    this.#tell(task, false);
    for (const attachment of networkSettings(task).bridges) {
      const name = bridgeName(attachment);
      const making = this.#making.get(name) ?? this.#make(attachment, cancellation);
      this.#making.set(name, making);
      try {
        const door = await making;
        if (door !== undefined) doors.set(name, door);
      } finally {
        this.#making.delete(name);
      }
    }
    return doors;
  }

  /** Names lead to the task, which is healthy; also to one that an earlier thread started. */
  async show(task: Task, cancellation: Cancellation): Promise<void> {
    this.#tell(task, true);
    for (const attachment of networkSettings(task).bridges) {
      const name = bridgeName(attachment);
      if (this.#doors.has(name)) continue;
      const network = this.#parts.docker.getNetwork(name);
      const found = await callOptional(async () => network.inspect(), cancellation);
      if (found !== undefined) await this.#serve(attachment, found);
    }
    await repairMacAddresses(this.#parts, task, cancellation);
  }

  /** Connects a created container to the bridges that the create call could not name. */
  async connect(
    task: Task,
    doors: Doors,
    { containerId, api }: { readonly containerId: string; readonly api: number },
    cancellation: Cancellation,
  ): Promise<void> {
    for (const attachment of bridgesByCall(task, api).connect) {
      const name = bridgeName(attachment);
      const network = this.#parts.docker.getNetwork(name);
      const endpoint = endpointSettings(task, attachment);
      const options = {
        Container: containerId,
        EndpointConfig: doors.has(name) ? { ...endpoint, Aliases: [] } : endpoint,
      };
      await ignoring(
        [403],
        call(() => network.connect(options), cancellation),
      );
    }
  }

  /** Removes the task's bridges, but those that others use. */
  async release(task: Task): Promise<void> {
    for (const attachment of networkSettings(task).bridges) {
      const name = bridgeName(attachment);
      if (this.#making.has(name)) continue;
      const before = this.#removing.get(name) ?? Promise.resolve();
      const remove = (): Promise<Removal> => this.#remove(attachment);
      const removing = before.then(remove, remove);
      this.#removing.set(name, removing);
      try {
        await removing;
      } finally {
        if (this.#removing.get(name) === removing) this.#removing.delete(name);
      }
    }
  }

  #tell(task: Task, isHealthy: boolean): void {
    const places = namedPlaces(task);
    if (places.length > 0) this.#parts.names.tell({ taskId: task.id, places, isHealthy });
  }

  /** @param id that very bridge, and none that has its name since */
  async #remove(attachment: NetworkAttachment, id?: string): Promise<Removal> {
    const { docker } = this.#parts;
    const name = bridgeName(attachment);
    // The engine itself keeps a bridge only for containers that run.
    const filters = { network: [name], status: ['created'] };
    const coming = await call(() => docker.listContainers({ all: true, filters }));
    if (coming.length > 0) return 'in use';
    try {
      await call(() => docker.getNetwork(id ?? name).remove());
    } catch (error) {
      if (!(error instanceof EngineError)) throw error;
      if (error.statusCode === 404 || error.message.includes('unknown network')) return 'gone';
      if (error.statusCode === 403 || error.statusCode === 409) return 'in use';
      throw error;
    }
    const door = this.#doors.get(name);
    this.#doors.delete(name);
    await closeTunnel(attachment.network?.id ?? '');
    if (door !== undefined) await shutOut(door);
    return 'removed';
  }

  /** Other threads and workers of the engine may remove the bridge between any two steps. */
  async #make(
    attachment: NetworkAttachment,
    cancellation: Cancellation,
  ): Promise<Door | undefined> {
    const { docker, log } = this.#parts;
    const name = bridgeName(attachment);
    const network = docker.getNetwork(name);
    const look = (): Promise<Inspected | undefined> =>
      callOptional(async () => network.inspect(), cancellation);
    // Who removes it hears of a failure.
    await Promise.allSettled([this.#removing.get(name) ?? Promise.resolve()]);
    // Containers of an internal network are not let out to ask.
    let hasNames = attachment.network?.spec.internal !== true && machineResolvers().length > 0;
    for (let tries = 0; tries < MAKING_TRIES; tries += 1) {
      const old = await look();
      if (old === undefined) await this.#create(attachment, hasNames, cancellation);
      const found = old ?? (await look());
      if (found === undefined) continue;
      const door = await this.#serve(attachment, found);
      if (door === undefined && isForMesh(found)) {
        const removal = await this.#remove(attachment, found.Id);
        // It was there to be removed, so the mesh cannot answer on this machine.
        if (removal === 'removed') hasNames = false;
        if (removal !== 'in use' || (await look())?.Id !== found.Id) continue;
      }
      const names = door === undefined ? 'all containers' : 'healthy containers alone';
      const text = 'made a bridge of this engine for a network of the cluster';
      if (old === undefined) log.info({ network: name, names }, text);
      return door;
    }
    throw new TemporaryError(`the bridge ${name} is removed as soon as it is made`);
  }

  async #create(
    attachment: NetworkAttachment,
    hasNames: boolean,
    cancellation: Cancellation,
  ): Promise<void> {
    const { network } = attachment;
    if (network !== undefined) await this.host.refuseOverlap(network);
    const Options = network === undefined ? {} : await sizeOptions(network);
    const settings = { ...bridgeSettings(attachment, hasNames), Options };
    try {
      await call(() => this.#parts.docker.createNetwork(settings), cancellation);
    } catch (error) {
      // Another worker of this engine was faster, or is at it: its addresses are taken before its name.
      if (!(error instanceof EngineError)) throw error;
      const isAtIt = error.message.includes('overlaps') && (await this.#appears(attachment));
      if (error.statusCode !== 409 && !isAtIt) throw error;
    }
  }

  /** Whether the bridge is there in a moment, made by somebody else. */
  async #appears(attachment: NetworkAttachment): Promise<boolean> {
    const network = this.#parts.docker.getNetwork(bridgeName(attachment));
    for (let look = 0; look < APPEARING_LOOKS; look += 1) {
      if ((await callOptional(async () => network.inspect())) !== undefined) return true;
      await sleep(APPEARING_PERIOD_MS);
    }
    return false;
  }

  /** Opens the bridge's way to other machines. Returns where the mesh answers its containers, if it does. */
  async #serve(attachment: NetworkAttachment, found: Inspected): Promise<Door | undefined> {
    const { IPAM } = found;
    const name = bridgeName(attachment);
    const doors = (IPAM?.Config ?? []).map(({ Subnet = '', Gateway = '' }) => ({
      subnet: Subnet,
      gateway: Gateway.split('/')[0] ?? '',
    }));
    const door = doors.find(({ gateway }) => gateway.includes('.'));
    const isAsked = door !== undefined && isForMesh(found) && (await letIn(door));
    const bridge = {
      networkId: attachment.network?.id ?? '',
      gateway: isAsked ? door.gateway : '',
      tunnel: await this.#tunnel(attachment, bridgeInterface(found)),
    };
    const isServed = (await this.#parts.names.serve(bridge)) && isAsked;
    if (isServed) this.#doors.set(name, door);
    else this.#doors.delete(name);
    return isServed ? door : undefined;
  }

  async #tunnel({ network }: NetworkAttachment, bridge: string): Promise<string> {
    if (network === undefined || !(await this.canTunnel())) return '';
    const { name, problem } = await openTunnel(network, bridge);
    const fields = { network: network.spec.annotations.name, problem };
    if (problem !== '') this.#parts.log.warn(fields, 'a network ends at this machine');
    return name;
  }
}
