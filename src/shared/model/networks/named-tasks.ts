/** What is said of the names by which containers find each other: by controller threads, main and the mesh. */
import type { NeighbourTask } from '../../wire/gen/routes.ts';

/** A network of the cluster, and how a task is found in it. */
export type NamedAttachment = {
  readonly networkId: string;
  readonly addresses: readonly string[];
  /** The service's name and aliases, each also with the prefix `tasks.`. */
  readonly names: readonly string[];
  /** This and the following fields are empty in the tables that version 0.1 has saved. */
  readonly serviceId: string;
  readonly networkName: string;
  readonly isInternal: boolean;
  /** The names of this task alone: container name (always first), hostname, short container ID and Compose's container name. */
  readonly taskNames: readonly string[];
  /** Whether the task may resolve outside names through the host's resolver. */
  readonly usesHostDns: boolean;
};

/** A task on bridges of this machine's engine. */
export type NamedTask = {
  readonly taskId: string;
  readonly places: readonly NamedAttachment[];
  /** Whether its names lead to it; it may ask for those of others before. */
  readonly isHealthy: boolean;
  /** It has Compose's defaults and is starting, so its service's names may lead to it already (NAM12). */
  readonly isStarting?: boolean;
  /** Known only for this node's tasks. */
  readonly hasComposeDefaults?: boolean;
};

export const namedTask = ({ id, healthy, starting, places }: NeighbourTask): NamedTask => ({
  taskId: id,
  isHealthy: healthy,
  ...(starting && { isStarting: true }),
  places,
});

/** The bridge that stands for a network on this machine's engine. */
export type Bridge = {
  readonly networkId: string;
  /** This machine's address there, at which containers ask for names; empty where they ask elsewhere. */
  readonly gateway: string;
  /** The gateway's subnet in CIDR notation. DNS clients outside it are refused. */
  readonly subnet: string;
  /** The interface by which packets get to other machines; empty where none do. */
  readonly tunnel: string;
  /** The bridge's interface; empty if this process cannot configure it. */
  readonly device: string;
  /** The bridge was created without the DNS server, so Docker answers first, with this host's containers only. */
  readonly hasAliases?: boolean;
};

/** Where a network's containers send their DNS queries. */
export type Gate = Pick<Bridge, 'networkId' | 'gateway' | 'subnet' | 'hasAliases'>;
