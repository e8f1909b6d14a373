/** The volumes that a drain has left without a standby (VMOV148). */
import { completeCopiesOf } from '../../../shared/model/data/volume-moves.ts';
import { volumeTitle } from '../../../shared/model/data/volume-titles.ts';
import type { NamedVolume } from '../../../shared/wire/gen/volumes.ts';

const hasStandby = ({ record, nodeIds }: NamedVolume, drainedId?: string): boolean =>
  record !== undefined &&
  completeCopiesOf(record).some(
    ({ place, staysDuringDrain }) =>
      staysDuringDrain || ![drainedId, ...nodeIds].includes(place?.nodeId ?? ''),
  );

export function lostStandbyWarnings(
  before: readonly NamedVolume[],
  after: readonly NamedVolume[],
  drainedId: string,
): readonly string[] {
  const had = new Set(before.flatMap((volume) => (hasStandby(volume) ? volume.id : [])));
  return after
    .filter((volume) => had.has(volume.id) && !hasStandby(volume, drainedId))
    .map(
      (volume) =>
        `volume ${volumeTitle(volume)} has no standby until another active node has a copy; see "skein volume ls"`,
    );
}
