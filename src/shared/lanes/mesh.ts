/**
 * Messages and calls of the mesh thread.
 *
 * The mesh listens on the cluster's published ports and forwards connections to healthy tasks, on this node or
 * through the mesh of another. A new thread receives `identity`, a complete `routes` message, and `open`.
 */
import type { CallMessage, ReplyMessage } from './calls.ts';
import type { IdentityMessage } from './common.ts';
import type {
  GatewayCalls,
  ShedMessage,
  BusyMessage,
  SuspectMessage,
  TaskAddress,
  ToGateway,
  WithdrawnMessage,
} from './edge.ts';
import type { FromHandover, HandoverData, ToHandover } from './handover.ts';
import type { StopReason } from '../model/nodes/node-status.ts';
import type { PortOptions } from '../model/networks/port-options.ts';
import type { Bridge, Gate, NamedTask } from '../model/networks/named-tasks.ts';
import type { EdgeNode } from '../wire/gen/edge.ts';
import type { PushedTables, SilentPath } from '../wire/gen/routes.ts';

/** In base64, as `wg` reads them. */
export type WireGuardKeys = { readonly privateKey: string; readonly publicKey: string };

/** A container's network with its default route, on which it can see a client's address. */
export type ReturnPath = {
  /** The container's address there. */
  readonly host: string;
  readonly gateway: string;
  /** Of all its networks. Replies to these addresses do not pass the gateway. */
  readonly subnets: readonly string[];
};

/** Where a task listens for one of its ports. */
export type LocalPort = {
  /** The port as the service names it. */
  readonly target: number;
  /** As `docker.swarmkit.v1.PortConfig` has it: 0 TCP, 1 UDP, 2 SCTP. */
  readonly protocol: number;
  readonly host: string;
  readonly port: number;
  /** The published port, used with managers that send no routes. */
  readonly published: number;
  /** From the labels that the service had when the task was created. */
  readonly options: PortOptions;
  readonly returnPath?: ReturnPath;
};

/**
 * What decides which ports a node serves: the leader's `routes`; its own `tasks`, under managers that send no
 * routes, as Docker's; or `both`, when such a manager has followed one that did.
 */
export type PortSource = 'routes' | 'tasks' | 'both';

/** A local task that accepts connections. */
export type OpenTask = {
  readonly taskId: string;
  readonly serviceId: string;
  readonly ports: readonly LocalPort[];
  /** While it is starting, in place of `ports` and `address`, so that an older traffic process ignores it (VIP15). */
  readonly startingPorts?: readonly LocalPort[];
  /** For HTTP routes, which can be added while the task runs. */
  readonly address?: TaskAddress | undefined;
};

export type MeshThreadData = {
  readonly handover?: HandoverData | undefined;
  /** The host addresses on which ports are published; empty if the node publishes none. */
  readonly publish: readonly string[];
  /** The listen address for other nodes' connections; port 0 picks a free one. */
  readonly listen: { readonly host: string; readonly port: number };
  /** Whether the node's executor is Docker. */
  readonly runsContainers?: boolean;
  /** Where the volumes thread accepts transfers. */
  readonly transferSocket?: string | undefined;
};

/** Why the node's process stops. */
export type MeshStop = StopReason | 'leave';

/** How long a node that stops waits for requests in progress. */
export const STOP_GRACE_MS = 5000;

export const FOLLOWING_MS = 2000;

/** A port of this node as `skein.v1.PortState` has it. */
export type MeshPort = {
  readonly port: number;
  readonly protocol: number;
  readonly error: string;
  readonly warning: string;
  readonly connections: number;
  readonly bytes: number;
  readonly refused: number;
  readonly refusingTasks: number;
};

export type MeshCalls = GatewayCalls & {
  /** Serves DNS on the bridge and tunnels its packets to other hosts. Returns why there is no DNS; empty if there is. */
  bridge(bridge: Bridge): string;
  /** The tasks get no new connections. Returns when they have responded on their open ones, or after `waitMs`. */
  drain(request: { readonly taskIds: readonly string[]; readonly waitMs: number }): void;
  /** Returns when the kernel has the virtual IPs of all earlier messages. */
  apply(): void;
};

/** Further tasks that the leader has fenced or replaced. A new thread or process gets them back (AWAY4). */
type UnwantedMessage = { readonly t: 'unwanted'; readonly taskIds: readonly string[] };

export type ToMesh =
  | UnwantedMessage
  | ToHandover
  | ToGateway
  | CallMessage
  | SuspectMessage
  | BusyMessage
  /** The nodes to which the edge thread sends requests. */
  | { readonly t: 'routedNodes'; readonly nodes: readonly EdgeNode[] }
  /** Tasks of this node on bridges of its engine: new ones, and those that became healthy. */
  | { readonly t: 'names'; readonly tasks: readonly NamedTask[] }
  /** The networks of the tasks that ran before the node's start. Their bridges may be gone. */
  | { readonly t: 'restoredGates'; readonly gates: readonly Gate[] }
  /** All tasks of other nodes that have the same engine. */
  | { readonly t: 'neighbours'; readonly tasks: readonly NamedTask[] }
  /**
   * A `skein.v1.NetworkChanges`: the tasks on the same networks on other hosts. With `isRestored`
   * it comes from the state directory, and may be older than the kernel's state.
   */
  | { readonly t: 'networks'; readonly message: Uint8Array; readonly isRestored: boolean }
  /** `routes` until this message changes it. */
  | { readonly t: 'portSource'; readonly source: PortSource }
  | IdentityMessage
  /** At first, and after each renewal of the certificate. */
  | { readonly t: 'wireGuardKeys'; readonly keys: WireGuardKeys }
  /** A `skein.v1.RouteChanges`. */
  | { readonly t: 'routes'; readonly message: Uint8Array }
  /** Every `FOLLOWING_MS` while the daemon receives the leader's tables. */
  | { readonly t: 'following' }
  /** Whether a leader is keeping the allowed sources up to date. */
  | { readonly t: 'sourcesCurrent'; readonly isCurrent: boolean }
  /** Replaces the list of paused tasks that get no new connections. */
  | { readonly t: 'sidelined'; readonly taskIds: readonly string[] }
  /** These tasks run, and are healthy. */
  | { readonly t: 'open'; readonly tasks: readonly OpenTask[] }
  /** The lane ends next. Requests in progress then get time to finish. */
  | { readonly t: 'stopping'; readonly reason: MeshStop }
  /** These tasks have ended. */
  | { readonly t: 'gone'; readonly taskIds: readonly string[] };

export type FromMesh =
  | UnwantedMessage
  | WithdrawnMessage
  /** The thread has applied these tables, which the leader has sent to it directly. */
  | { readonly t: 'pushed'; readonly tables: PushedTables }
  | FromHandover
  | ShedMessage
  | ReplyMessage
  /** All silent paths to other nodes, when they have changed. */
  | { readonly t: 'silentPaths'; readonly paths: readonly SilentPath[] }
  /** The port for other nodes' connections; 0 if there is none. */
  | { readonly t: 'listening'; readonly port: number }
  /** All ports of this node, when something about them changed. */
  | { readonly t: 'ports'; readonly ports: readonly MeshPort[] }
  /** Sent after the thread has started, and again if it becomes true. */
  | { readonly t: 'virtualIps'; readonly canServe: boolean }
  /** Why some containers cannot use the DNS server; empty when all can again. */
  | { readonly t: 'resolver'; readonly problem: string }
  /** Why some nftables rules cannot be written; empty when all can again. */
  | { readonly t: 'nftables'; readonly problem: string };

/** The nodes whose mesh ports are silent. */
export const silentNodeIds = (paths: readonly SilentPath[]): readonly string[] =>
  paths.filter(({ isTunnel }) => !isTunnel).map(({ peerId }) => peerId);
