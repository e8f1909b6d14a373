/** `skein run --volume`: mounts restored or set-aside data in a one-off command (RUN7). */
import { isNamedVolume } from '../../../shared/model/data/data.ts';
import { GUARD_OPTION } from '../../../shared/model/data/volume-guard.ts';
import { directoryVolumeName } from '../../../shared/model/data/volumes.ts';
import { cleanPath } from '../../../shared/model/tasks/docker-socket.ts';
import { containerOf, withContainer, withPlacement } from '../../../shared/spec/edit.ts';
import { shortMountOf } from '../../../shared/spec/syntax/mounts.ts';
import type { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { type Mount, MountVolumeOptions } from '../../../shared/wire/gen/types.ts';
import type { VolumePlace } from '../../../shared/wire/gen/volume_records.ts';
import type { NamedVolume } from '../../../shared/wire/gen/volumes.ts';
import { CommandError } from '../command-error.ts';

/** Only set-aside data has a `place`. It has no record that would place the task. */
type Added = { readonly mount: Mount; readonly place?: VolumePlace };

/** @throws CommandError for an unknown name, from which Docker would create an empty volume */
function addedMount(text: string, volumes: readonly NamedVolume[]): Added {
  const mount = shortMountOf(text);
  const { source, target } = mount;
  if (!isNamedVolume(mount) || !target.startsWith('/'))
    throw new CommandError(
      `cannot mount "${text}": use a volume's name and a path, as in shop_old:/old`,
    );
  if (volumes.some(({ name }) => name === source)) return { mount };
  const [place] = volumes.flatMap(
    ({ name, record }) =>
      record?.setAside.find(({ directory }) => directoryVolumeName(name, directory) === source)
        ?.place ?? [],
  );
  if (place === undefined)
    throw new CommandError(
      `volume "${source}" not found; list volumes with "skein volume ls --all"`,
    );
  const volumeOptions = MountVolumeOptions.create({
    nocopy: true,
    driverConfig: { options: { [GUARD_OPTION]: 'true' } },
  });
  return { mount: { ...mount, volumeOptions }, place };
}

export function withVolumes(
  spec: ServiceSpec,
  texts: readonly string[],
  volumes: readonly NamedVolume[],
): ServiceSpec {
  const added = texts.map((text) => addedMount(text, volumes));
  const all = [...containerOf(spec).mounts, ...added.map(({ mount }) => mount)];
  const mounts = [...new Map(all.map((mount) => [cleanPath(mount.target), mount])).values()];
  const mounted = withContainer(spec, { mounts });
  const { mount, place } = added.find((each) => each.place !== undefined) ?? {};
  if (place === undefined) return mounted;
  const tracked = volumes.find(
    ({ name, record }) =>
      record?.home !== undefined && mounts.some(({ source }) => source === name),
  );
  // Beside a tracked volume, a constraint would rule out that volume's standbys.
  if (tracked === undefined)
    return withPlacement(mounted, { constraints: [`node.id==${place.nodeId}`] });
  if (tracked.nodeIds.includes(place.nodeId)) return mounted;
  throw new CommandError(
    `${mount?.source} is on node ${place.hostname}, but volume ${tracked.name} is on ${tracked.hostname}; ` +
      `mount it at that volume's path instead, and pipe what you need into "skein exec"`,
  );
}
