/** What the daemon sees of the mesh and edge threads, whether they run in a traffic process or in its own. */
import type { Caller } from '../../../shared/lanes/calls.ts';
import type { EdgeCalls, FromEdge } from '../../../shared/lanes/edge.ts';
import type { FromMesh, MeshCalls, MeshStop } from '../../../shared/lanes/mesh.ts';
import type { Change, TrafficState } from './state.ts';

/** `finish` waits for both threads. */
export type TrafficCalls = MeshCalls & EdgeCalls;

export type Report =
  | { readonly t: 'fromMesh'; readonly message: FromMesh }
  | { readonly t: 'fromEdge'; readonly message: FromEdge };

export type Traffic = Pick<Caller<TrafficCalls>, 'call'> & {
  /** All changes so far, including those that an earlier daemon has sent to the same process. */
  readonly state: TrafficState;
  send(change: Change): void;
  listen(listener: (report: Report) => void): void;
  /** Call when the saved state has been sent. */
  start(): Promise<void>;
  /** Without a reason the node has failed. A traffic process then keeps running, as it does for a restart. */
  stop(reason: MeshStop | undefined): Promise<void>;
  /** Waits, for a limited time, while a process of another build still accepts connections. */
  handedOver?(): Promise<void>;
};
