/** An anonymous volume has a random name, so people see its service and path instead (ANON17). */
import type { AnonymousMount, SetAsideData, VolumeRecord } from '../../wire/gen/volume_records.ts';
import type { NamedVolume } from '../../wire/gen/volumes.ts';
import { directoryVolumeName } from './volumes.ts';

/** Such as `shop_cache:/data`, or `shop_cache.2:/data` for a second replica. Any other volume keeps its name. */
export function titleAmong(name: string, mounts: readonly AnonymousMount[] = []): string {
  const mount = mounts.find(({ volume }) => volume === name);
  if (mount === undefined) return name;
  const path = mount.target.replaceAll(/\p{Cc}/gu, '?');
  return `${mount.service}${mount.slot > 1 ? `.${mount.slot}` : ''}:${path}`;
}

/** An unused volume keeps its name, because its service may have other data at that path now. */
export const mountsInUse = (volumes: readonly NamedVolume[]): readonly AnonymousMount[] =>
  volumes.flatMap(({ anonymousMount, usedBy }) =>
    usedBy.length > 0 ? (anonymousMount ?? []) : [],
  );

export const volumeTitle = (volume: NamedVolume): string =>
  titleAmong(volume.name, mountsInUse([volume]));

/** Rewrites "volume NAME" in a message. A command keeps the name, which follows a verb there. */
export const withTitles = (text: string, mounts: readonly AnonymousMount[]): string =>
  text.replaceAll(/(?<=(?:^|\s)volume )[\da-f]{64}(?!\.?[\w@-])/g, (name) =>
    titleAmong(name, mounts),
  );

/** Rewrites every name outside quotes and commands, so it is only for a message that has no other text to paste. */
export const withAllTitles = (text: string, volumes: readonly NamedVolume[]): string =>
  withAllTitlesAmong(text, mountsInUse(volumes));

export const withAllTitlesAmong = (text: string, mounts: readonly AnonymousMount[]): string =>
  text.replaceAll(/"[^"\n]*"|\bskein .*|(?<=^|\s)[\da-f]{64}(?!\.?[\w@-])/g, (match) =>
    titleAmong(match, mounts),
  );

/** The standby copies and set-aside data that are deleted with a volume. */
export function keptDataTitles({ name, standbys, setAside }: VolumeRecord): readonly string[] {
  const title = (kind: string, { place, directory }: Pick<SetAsideData, 'place' | 'directory'>) =>
    `${kind} ${directoryVolumeName(name, directory)} on node ${place?.hostname ?? ''}`;
  return [
    ...standbys
      .filter(({ directory }) => directory !== '')
      .map((copy) => title('standby copy', copy)),
    ...setAside.map((data) => title('set-aside data', data)),
  ];
}
