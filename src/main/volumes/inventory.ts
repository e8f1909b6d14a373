/** What the leader knows of the volumes that nodes have. Docker Engines do not report theirs. */

export type VolumeHolder = {
  readonly nodeId: string;
  /** False if the volume has another driver or driver options there, such as an NFS share. */
  readonly isLocal: boolean;
};

export type VolumeInventory = {
  /** The nodes that have reported a volume of this name to this leader. */
  readonly holders: (name: string) => readonly VolumeHolder[];
};

export const NO_INVENTORY: VolumeInventory = { holders: () => [] };
