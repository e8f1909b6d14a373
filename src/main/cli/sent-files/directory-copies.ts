/** A task fails over only if all its volumes have copies, also those that its file does not name (REM16). */
import type { DesiredStack } from '../../../shared/client/deploy/steps.ts';
import { localVolumesOf } from '../../../shared/model/data/volumes.ts';
import type { VolumeProtection } from '../../../shared/stack/volume-settings.ts';
import { VolumeSettings } from '../../../shared/wire/gen/volume_records.ts';

const setsCopies = ({ parts }: VolumeProtection): boolean => parts.includes('copies');

/** Automatic failover needs all volumes of a task, so it comes first. */
const rank = ({ settings: { copies } }: VolumeProtection): number =>
  copies === undefined ? 0 : copies.failover === undefined ? 1 : 2;

/** Gives the volumes of directories the copies of their services' other volumes, unless the files set their own. */
export function withDirectoryCopies(
  { services, volumeProtections = [] }: Pick<DesiredStack, 'services' | 'volumeProtections'>,
  directories: readonly string[],
): readonly VolumeProtection[] {
  const mounted = services
    .filter(({ mode }) => mode?.case !== 'global' && mode?.case !== 'globalJob')
    .map(({ task }) => new Set(localVolumesOf(task).map(({ source }) => source)));
  const models = volumeProtections.filter(setsCopies).toSorted((a, b) => rank(b) - rank(a));
  const result = new Map(volumeProtections.map((each) => [each.name, each]));
  for (const name of directories) {
    const own = result.get(name) ?? { name, settings: VolumeSettings.create(), parts: [] };
    const model = models.find((each) => mounted.some((set) => set.has(name) && set.has(each.name)));
    if (model === undefined || setsCopies(own)) continue;
    // The directory may hold a database, even if the other volume has only plain files.
    const copies = model.settings.copies && { ...model.settings.copies, noPause: false };
    const parts = [...own.parts, 'copies'];
    result.set(name, { name, settings: { ...own.settings, copies }, parts });
  }
  return [...result.values()];
}
