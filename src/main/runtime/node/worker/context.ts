/** What the groups of a worker's components share. */
import type { RunningContainer } from '../../../../shared/lanes/telemetry.ts';
import type { ApiSocketMode, SocketOffer } from '../../../../shared/model/tasks/docker-socket.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import type { Peer, PluginDescription } from '../../../../shared/wire/gen/types.ts';
import type { Agent } from '../../../orchestration/agent/agent.ts';
import type { Remotes } from '../../../orchestration/agent/core/remotes.ts';
import type { StatusUpdate } from '../../../orchestration/agent/tasks.ts';
import type { SecurityContext } from '../../../cluster/ca/security-context.ts';
import type { Component, Components } from '../../../base/kit/components.ts';
import type { Channel } from '../../../cluster/rpc/client.ts';
import type { Implementation } from '../../../cluster/rpc/service.ts';
import type { NodeOptions } from '../options.ts';
import type { OwnDisk } from '../own-disk.ts';
import type { Reboot } from '../../../orchestration/agent/reboot.ts';

export const DEFAULT_ENGINE_SOCKET = '/var/run/docker.sock';

export type WorkerOptions = Omit<NodeOptions, 'join' | 'availability' | 'manager' | 'onFatal'> & {
  readonly security: SecurityContext;
  readonly remotes: Remotes;
  readonly joinAddress: string | undefined;
  /** This node's addresses and the managers', which show the interface that carries tunnels. */
  readonly clusterHosts: readonly string[];
  /** Encrypts the task database and the mesh file. */
  readonly taskKey: Uint8Array;
  readonly disk: OwnDisk;
  readonly isNewNode: boolean;
  /** The cluster has removed the node, or refuses its disk: it stops its tasks, listens nowhere and calls no manager. */
  readonly isRemoved: boolean;
  /** Added to the node's description. */
  readonly faults: () => readonly PluginDescription[];
  /** A session could not be opened. */
  readonly onNoSession: (error: Error) => void;
  readonly connect: (peer: Peer | undefined) => Channel;
  /** The control socket of this node's own manager, while it has one. */
  readonly ownManager: () => string | undefined;
  readonly onNode: (node: Node) => void;
  readonly onRootCa: (pem: Uint8Array) => Promise<void>;
  readonly onReady: () => void;
  readonly onSocket: (mode: ApiSocketMode) => Promise<SocketOffer>;
};

/** Events reach the components in the order of the list, so the agent reports a status last. */
export type WorkerComponent = Component & {
  /** The gRPC services that managers can call over the link. */
  readonly services?: readonly Implementation[];
  /** Runs during each session with a manager, until the signal aborts. */
  follow?(channel: Channel, signal: AbortSignal): Promise<void>;
  onStatuses?(updates: readonly StatusUpdate[]): void | Promise<void>;
  onRunning?(taskId: string, container: RunningContainer): void;
  onRemoved?(taskIds: readonly string[]): void;
  /** The cluster's record of this node has changed. */
  onNode?(node: Node): void;
};

export type WorkerContext = WorkerOptions & {
  /** The worker's part of the state directory. */
  readonly directory: string;
  readonly components: Components<WorkerComponent>;
  /** Undefined until the agent starts, which it does last. */
  readonly agent: () => Agent | undefined;
  readonly reboot: () => Reboot | undefined;
};
