/** Whether data that comes to a node goes into its pool (VMOV31). */
import { VolumeStorage } from '../../../../shared/wire/gen/volume_records.ts';
import type { Volume } from '../../../workloads/volumes/moves/groups.ts';
import { settingsOf } from '../../../workloads/volumes/stored.ts';
import type { Context } from './context.ts';

const { UNCHANGED, POOL, DOCKER } = VolumeStorage;

export const storageAtHome = ({ storageOf }: Context, { value }: Volume): VolumeStorage =>
  storageOf?.(value.home?.nodeId ?? '', value.name) ?? UNCHANGED;

/** Unless a user has chosen. The volumes of a task go to the same side, so that one snapshot pause covers them all. */
export function storageOn(
  context: Context,
  volumes: readonly Volume[],
  nodeId: string,
): VolumeStorage {
  const { view, reports } = context;
  const now = new Set(volumes.map((volume) => storageAtHome(context, volume)));
  // A restore on the home is no request to enter or leave the pool.
  if (volumes.some(({ value }) => value.home?.nodeId === nodeId))
    return now.size === 1 ? ([...now][0] ?? UNCHANGED) : UNCHANGED;
  const isCaptured = volumes.some(({ value }) => {
    const { copies, backup } = settingsOf(view, value) ?? {};
    return (copies?.count ?? 0) > 0 || backup !== undefined;
  });
  const hasPool = reports.abilitiesOf(nodeId)?.pool !== undefined;
  return hasPool && (isCaptured || now.has(POOL)) ? POOL : DOCKER;
}
