/**
 * Messages of the volumes thread, which moves, captures and copies the data of a node's volumes.
 *
 * A new thread receives `identity`, `leases` and the last `jobs` again.
 */
import type { CallMessage, ReplyMessage } from './calls.ts';
import type { IdentityMessage } from './common.ts';
import type { LeaseRequest } from '../model/data/volume-failover.ts';
import type { LeaseStandby } from '../wire/gen/volume_records.ts';

export type VolumeThreadData = {
  readonly engineSocket: string;
  /** A private directory in the node's state directory. */
  readonly directory: string;
  /** The Unix socket to which the mesh port relays transfers. */
  readonly transferSocket: string;
  /** Where the executor remembers its markers; undefined in a companion. */
  readonly markersDir: string | undefined;
  /** Where this process sees the host's root directory. */
  readonly hostRoot: string;
  /** The ledger of pulled images. Without it, they are never removed. */
  readonly pulledDir?: string;
};

/** In the thread's directory: one file for each thing that a capture must undo, such as a pause. */
export const LEFTOVERS_DIRECTORY = 'leftovers';

export type VolumeThreadCalls = {
  /** The backup code defines the methods and their payloads. Fails with ABORTED. */
  backup(request: { readonly method: string; readonly payload: Uint8Array }): Uint8Array;
  /** Asks a standby to renew a lease. */
  askStandby(request: LeaseRequest & LeaseStandby): boolean;
};

/** The calls of the thread to the main thread. */
export type VolumeMainCalls = {
  /** The node `caller` asks this standby to renew a lease. */
  grant(request: LeaseRequest & { readonly caller: string }): boolean;
  /** The address at which this node serves the cluster's stored images. Fails with ABORTED. */
  imageEndpoint(): string;
};

export type ToVolumeThread =
  /** Accept requests for leases from now on. */
  | { readonly t: 'leases' }
  | ReplyMessage
  | IdentityMessage
  /** An encoded `VolumeJobList`. */
  | { readonly t: 'jobs'; readonly message: Uint8Array }
  | CallMessage;

export type FromVolumeThread =
  /** An encoded `ReportVolumeJobsRequest` without abilities. */
  { readonly t: 'statuses'; readonly message: Uint8Array } | ReplyMessage | CallMessage;
