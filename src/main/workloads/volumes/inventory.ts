/** What the leader knows of the volumes that nodes have. Docker Engines do not report theirs. */
import type { PlannedArchive, SentChanges } from '../../../shared/wire/gen/consequences.ts';
import type { VolumeStorage } from '../../../shared/wire/gen/volume_records.ts';
import type { FilePart, ForeignContainer } from '../../../shared/wire/gen/volumes.ts';
import type { PathSurvey } from './node-data/path-survey.ts';

/** Where a node has reported a volume; UNCHANGED if it has not. */
export type StorageOf = (nodeId: string, name: string) => VolumeStorage;

export type VolumeHolder = {
  readonly nodeId: string;
  /** False if the volume has another driver or driver options there, such as an NFS share. */
  readonly isLocal: boolean;
  /** The key of the data behind a volume that is not local. */
  readonly key?: string;
  readonly isPooled?: true;
  /** Absent if it has files, or has not been measured. */
  readonly isEmpty?: true;
  /** Present if a deploy has copied data of Docker Compose into it. */
  readonly composeStartedMs?: number;
};

export type VolumeInventory = {
  /** The nodes that have reported a volume of this name to this leader. */
  readonly holders: (name: string) => readonly VolumeHolder[];
  /** Whether the node has reported its volumes to this leader. Absent if all have. */
  readonly hasReported?: (nodeId: string) => boolean;
  /** The containers that are not tasks, and that have data or belong to Docker Compose, by node ID. */
  readonly containers?: ReadonlyMap<string, readonly ForeignContainer[]>;
  /** Sets the one function that is called when `containers` has changed, or a node has reported for the first time. */
  readonly watchContainers?: (changed: () => void) => void;
  readonly paths?: PathSurvey;
  /** Asks a node what an archive would change. Resolves with the cause if it cannot say. */
  readonly preview?: (nodeId: string, archive: PlannedArchive) => Promise<SentChanges | string>;
  /** Has a node delete a changed file, or read or write a part of it. Resolves with the cause if it fails, and undefined if the file is gone. */
  readonly askForFile?: (
    nodeId: string,
    order:
      | { readonly readFile: FilePart }
      | { readonly writeFile: FilePart }
      | { readonly deleteFile: FilePart },
  ) => Promise<FilePart | string | undefined>;
};

export const NO_INVENTORY: VolumeInventory = { holders: () => [] };
