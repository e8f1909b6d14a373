/**
 * Messages of the edge thread, which is the node's HTTP and HTTPS proxy. A new thread receives `identity`,
 * `targets` and a complete `update`.
 */
import type {
  EdgeListener,
  EdgeOutage,
  GetResponseSamplesRequest,
  RequestCounts,
  RouteCheck,
  ServiceSamples,
} from '../wire/gen/edge.ts';
import type { CallMessage, ReplyMessage } from './calls.ts';
import type { IdentityMessage } from './common.ts';
import type { FromHandover, HandoverData, ToHandover } from './handover.ts';
import type { RequestBatch } from './request-batches.ts';

export type ListenAddress = { readonly host: string; readonly port: number };

/** Empty lists on a node that does not listen. The host `::` stands for all IPv4 and IPv6 addresses. */
export type EdgeThreadData = {
  readonly handover?: HandoverData | undefined;
  readonly http: readonly ListenAddress[];
  readonly https: readonly ListenAddress[];
  /** A self-signed certificate in PEM, for clients that name no host and for hosts that have none yet. */
  readonly fallback?: { readonly cert: string; readonly key: string };
};

/** Where this host reaches a running task. */
export type TaskAddress = {
  /** For ports that are not in `mapped`; empty if those cannot be reached. */
  readonly host: string;
  readonly mapped: readonly (ListenAddress & { readonly target: number })[];
  /** The address is the task's only while this process of its container runs. */
  readonly container?: { readonly id: string; readonly pid: number };
};

/** A port of a healthy task of this node that a route names. */
export type Target = ListenAddress & {
  readonly taskId: string;
  readonly serviceId: string;
  /** The port as the route names it. */
  readonly target: number;
};

/**
 * For each thread that forwards requests to this node's tasks: the edge thread and the mesh thread. Replaces all
 * targets. Requests in progress continue.
 */
export type ToGateway = { readonly t: 'targets'; readonly targets: readonly Target[] };

export type GatewayCalls = {
  /** Returns once the task has no request in progress. */
  finish(taskId: string): void;
};

export type EdgeCalls = GatewayCalls & {
  /** Requests a route, a `skein.v1.EdgeRoute`, from its service's tasks. */
  check(route: Uint8Array): RouteCheck;
  /** Of the requested services, and of every other with recent errors. */
  samples(request: GetResponseSamplesRequest): readonly ServiceSamples[];
};

/** The requests that have worked. The main thread saves them, and gives them to the next edge thread. */
type KnownMessage = { readonly t: 'known'; readonly saved: Uint8Array };

/** A request has had no response from this node. The main thread passes this on to the mesh thread. */
export type SuspectMessage = { readonly t: 'suspect'; readonly nodeId: string };

/** The most requests that local tasks had in progress when they got another. It is passed on to the mesh thread too. */
export type BusyMessage = {
  readonly t: 'busy';
  readonly endpoints: readonly (readonly [key: string, requests: number])[];
};

/** Connections and requests that a thread has ended for lack of memory, since its last such message. */
export type ShedMessage = {
  readonly t: 'shed';
  readonly count: number;
  /** The client that had the most of them. */
  readonly caller: string;
  readonly budgetBytes: number;
};

/** From the mesh thread: all local tasks that get no requests, although the daemon lists them (AWAY4, AWAY5). */
export type WithdrawnMessage = { readonly t: 'withdrawn'; readonly taskIds: readonly string[] };

export type ToEdge =
  | WithdrawnMessage
  | ToHandover
  | KnownMessage
  | ToGateway
  | CallMessage
  | ReplyMessage
  | IdentityMessage
  /** The nodes whose mesh ports the mesh thread has found silent. */
  | { readonly t: 'silentPeers'; readonly nodeIds: readonly string[] }
  /** A `skein.v1.EdgeUpdate`. */
  | { readonly t: 'update'; readonly message: Uint8Array };

export type FromEdge =
  | FromHandover
  | KnownMessage
  | RequestBatch
  | ReplyMessage
  /** One of `PasswordCalls`. */
  | CallMessage
  | SuspectMessage
  | BusyMessage
  | ShedMessage
  /** All listeners, whenever one has changed. */
  | { readonly t: 'listeners'; readonly listeners: readonly EdgeListener[] }
  | { readonly t: 'outages'; readonly outages: readonly EdgeOutage[] }
  | { readonly t: 'counts'; readonly services: readonly RequestCounts[] };

export function targetsOf(
  { taskId, serviceId }: Pick<Target, 'taskId' | 'serviceId'>,
  address: TaskAddress,
  ports: readonly number[],
): Target[] {
  return ports.flatMap((target) => {
    const mapped = address.mapped.find((each) => each.target === target);
    const { host, port } = mapped ?? { host: address.host, port: target };
    return host === '' ? [] : { taskId, serviceId, target, host, port };
  });
}
