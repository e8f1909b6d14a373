/**
 * The messages between the main thread and the HTTP thread. The main thread accepts connections and hands them
 * over; the HTTP thread makes calls, which enter the manager like those on the control socket.
 */
import type { CallMessage, ReplyMessage } from './calls.ts';

/** `pending`: the node is starting or joining, or its manager is. */
export type NodeState = {
  readonly role: 'manager' | 'worker' | 'locked' | 'pending';
  /** Empty until the node has loaded its certificate. */
  readonly nodeId: string;
  /** The node's advertised IP address or host name. */
  readonly address?: string;
  /** The managers that the node knows. */
  readonly managers?: readonly { readonly nodeId: string; readonly addr: string }[];
};

export type DockerApiMode = 'cluster' | 'read-only';

/** A certificate chain and its key, in PEM. */
export type ConsoleTls = { readonly cert: string; readonly key: string };

/** What a connection is served: Docker's API, or the API of the managers' HTTP listener. */
export type ConnectionMode = DockerApiMode | { readonly tls: ConsoleTls | undefined };

export type HttpThreadData = {
  /** Skein's version. */
  readonly version: string;
  /** The memory of a `SharedStoreIndex`. */
  readonly storeIndex: SharedArrayBuffer;
};

/** What the HTTP thread calls on the main thread. Errors have a gRPC status. */
export type ManagerCalls = {
  /** The call's output is the RPC's responses. */
  rpc(request: {
    readonly path: string;
    readonly request: Uint8Array;
    /** The further messages of a client stream; undefined if they are the call's input. */
    readonly moreRequests: readonly Uint8Array[] | undefined;
    /** The API token that the client sent. Without one the call has the rights of the control socket. */
    readonly bearer: string | undefined;
    readonly metadata: readonly (readonly [name: string, value: string])[];
  }): void;
  /** The store's index, once it includes every write that was acknowledged before this call. */
  storeIndex(): number;
};

export type HttpCalls = {
  /** The node is about to stop. Returns when the thread's clients have finished their polls. */
  drain(): void;
  /** Whether the thread has a connection, a call in progress, or state that a client may still use. */
  isBusy(): boolean;
};

export type ToHttp =
  | CallMessage
  | ReplyMessage
  /** `engineSockets`: where the machine's Docker Engine may listen, the likeliest first. */
  | { readonly t: 'node'; readonly state: NodeState; readonly engineSockets: readonly string[] }
  /** The main thread keeps `fd` open until it receives `adopted` or the thread is gone. */
  | {
      readonly t: 'connection';
      readonly id: number;
      readonly fd: number;
      readonly mode: ConnectionMode;
    };

export type FromHttp =
  | CallMessage
  | ReplyMessage
  | { readonly t: 'adopted'; readonly id: number }
  /** The thread's last connection has closed. */
  | { readonly t: 'allClosed' };
