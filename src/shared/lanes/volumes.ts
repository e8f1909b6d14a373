/** What the main thread asks a node's first controller thread about the engine's named volumes. */
import type { PlannedArchive, SentChanges } from '../wire/gen/consequences.ts';
import type { ForeignContainer } from '../wire/gen/volumes.ts';

/** Named volumes that one node reports. Those with a marker come first. */
export const REPORTED_VOLUMES_MAX = 1000;

export type NodeVolume = {
  readonly name: string;
  /** False for another driver, or driver options other than the pool's. */
  readonly isLocal: boolean;
  readonly isPooled?: true;
  /** Unless it is local: the key of the data behind it. */
  readonly key?: string;
  /** The stack that created it; empty if none did. */
  readonly stack: string;
  /** Present if a deploy has copied data of Docker Compose into it. */
  readonly composeStartedMs?: number;
  /** From its marker; empty and 0 without one. */
  readonly recordId: string;
  readonly epoch: number;
  /** On disk; -1 if it was not measured. */
  readonly bytes: number;
};

export type NodeStorage = {
  readonly volumes: readonly NodeVolume[];
  readonly containers: readonly ForeignContainer[];
  /** The answer to a preview. */
  readonly changes?: SentChanges;
};

export const NO_STORAGE: NodeStorage = { volumes: [], containers: [] };

export type VolumeRequest =
  | { readonly op: 'list'; readonly withSizes: boolean }
  | { readonly op: 'preview'; readonly archive: PlannedArchive }
  /** Deletes the volume unless it holds other data than this record's. */
  | { readonly op: 'delete'; readonly name: string; readonly recordId: string };

export type VolumeFence = {
  readonly name: string;
  /** The volume's writers may send packets until the host has been up this long. Undefined: as long as the kernel already has it. */
  readonly untilUptimeMs: number | undefined;
  /** The length of a renewal without the daemon. */
  readonly leaseMs: number;
};

/** `isOpen`: a writer of the volume runs, and may have no fence. */
export type FenceFailure = {
  readonly name: string;
  readonly problem: string;
  readonly isOpen: boolean;
};
