/** `skein run --volume`: mounts restored or set-aside data in a one-off command (RUN7). */
import { GUARD_OPTION } from '../../../shared/model/data/volume-guard.ts';
import { directoryVolumeName } from '../../../shared/model/data/volumes.ts';
import { cleanPath } from '../../../shared/model/tasks/docker-socket.ts';
import { containerOf, withContainer, withPlacement } from '../../../shared/spec/edit.ts';
import { shortMountOf } from '../../../shared/spec/syntax/mounts.ts';
import type { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { type Mount, MountType, MountVolumeOptions } from '../../../shared/wire/gen/types.ts';
import type { NamedVolume } from '../../../shared/wire/gen/volumes.ts';
import { CommandError } from '../command-error.ts';

function withMount(spec: ServiceSpec, mount: Mount): ServiceSpec {
  const others = containerOf(spec).mounts.filter(
    ({ target }) => cleanPath(target) !== cleanPath(mount.target),
  );
  return withContainer(spec, { mounts: [...others, mount] });
}

/** @throws CommandError for an unknown name, from which Docker would create an empty volume */
export function withVolume(
  spec: ServiceSpec,
  text: string,
  volumes: readonly NamedVolume[],
): ServiceSpec {
  const mount = shortMountOf(text);
  const { type, source, target } = mount;
  if (type !== MountType.VOLUME || source === '' || !target.startsWith('/'))
    throw new CommandError(
      `cannot mount "${text}": use a volume's name and a path, as in shop_old:/old`,
    );
  if (volumes.some(({ name }) => name === source)) return withMount(spec, mount);
  const [place] = volumes.flatMap(
    ({ name, record }) =>
      record?.setAside.find(({ directory }) => directoryVolumeName(name, directory) === source)
        ?.place ?? [],
  );
  if (place === undefined)
    throw new CommandError(
      `volume "${source}" not found; list volumes with "skein volume ls --all"`,
    );
  // Set-aside data has no record of its own that would place the task, or notice that it was pruned.
  const volumeOptions = MountVolumeOptions.create({
    nocopy: true,
    driverConfig: { options: { [GUARD_OPTION]: 'true' } },
  });
  return withPlacement(withMount(spec, { ...mount, volumeOptions }), {
    constraints: [`node.id==${place.nodeId}`],
  });
}
