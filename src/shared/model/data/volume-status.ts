/** Which listed volumes cannot be used. */
import { type NamedVolume, NamedVolumeStatus } from '../../wire/gen/volumes.ts';

const { MISSING, NODE_DOWN, NODE_REMOVED, POOL_FAULT } = NamedVolumeStatus;
const LOST: ReadonlySet<NamedVolumeStatus> = new Set([MISSING, NODE_DOWN, NODE_REMOVED]);
export const isLost = ({ status }: NamedVolume): boolean => LOST.has(status);

/** A volume in a pool that cannot be used is not lost: its data may be intact (POOL13). */
export const isUnavailable = (volume: NamedVolume): boolean =>
  isLost(volume) || volume.status === POOL_FAULT;
