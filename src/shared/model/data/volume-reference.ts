/** How a command names a volume. */
import type { NamedVolume } from '../../wire/gen/volumes.ts';

type Named = Pick<NamedVolume, 'id' | 'name' | 'hostname'>;

/** The shortest reference that `findVolume` resolves to this volume. */
export function referenceOf(volume: Named, all: readonly Named[]): string {
  const namesakes = all.filter(({ name }) => name === volume.name);
  if (namesakes.length === 1) return volume.name;
  const isNodeUnique =
    volume.hostname !== '' &&
    namesakes.filter(({ hostname }) => hostname === volume.hostname).length === 1;
  return isNodeUnique ? `${volume.name}@${volume.hostname}` : volume.id;
}
