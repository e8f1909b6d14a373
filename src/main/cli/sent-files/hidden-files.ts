/**
 * On one host, `./data/users.json` is the same file whether it is mounted by itself or with `./data`. In the cluster,
 * its own mount starts with the version of this machine. Any other new mount inside `./data` hides files too (CHG33).
 */
import { join, posix, relative, sep } from 'node:path';
import { type Finding, warning } from '../../../shared/client/consequences/facts.ts';
import {
  pathsIn,
  pathsText,
  sentFileDangers,
} from '../../../shared/client/consequences/sent-files.ts';
import { EMPTY_DIRECTORY } from '../../../shared/host/file-archive.ts';
import { isVolume } from '../../../shared/model/data/data.ts';
import { containerOf } from '../../../shared/spec/edit.ts';
import {
  type BindSource,
  type BindUse,
  isWithin,
  isWriter,
  normalTarget,
  placeOf,
} from './bind-sources.ts';
import { isPlaceholder } from './local-files.ts';
import { coversOf } from './sent-files.ts';
import type { StoredBinds } from './stored-binds.ts';

/** The danger with this text if a container has written at or below the path, or another if a node cannot say. */
async function ifWritten(
  outer: BindSource,
  below: string,
  stored: StoredBinds,
  { service, text }: { readonly service: string; readonly text: string },
): Promise<readonly Finding[]> {
  const [name, volume] = [`${outer.name}/${below}`, stored.volumeOf(outer)];
  const { changes, failures } = await stored.preview(outer, [EMPTY_DIRECTORY], [below]);
  const dangers = pathsIn(changes, 'heldBack').includes(below)
    ? [warning('replaced', service, volume, text)]
    : sentFileDangers({ service, volume, name }, { changes: [], failures });
  // Without a volume's name, they count even if that volume gets no other files.
  return dangers.map((danger) => ({ ...danger, data: '' }));
}

/** The dangers of a file's first mount, if containers have written to it in the volume of one of these sources. */
export async function hiddenFileDangers(
  { name, path, uses }: BindSource,
  sources: readonly BindSource[],
  stored: StoredBinds,
): Promise<readonly Finding[]> {
  const service = uses[0]?.service;
  if (service === undefined || stored.files.some((file) => file.name === name)) return [];
  const dangers: Finding[] = [];
  for (const outer of sources.filter((each) => each.path !== path && isWithin(path, each.path))) {
    const below = relative(outer.path, path).replaceAll(sep, '/');
    const text =
      `service ${service} gets ${name} from this machine, and not the file that a container has written, which stays ` +
      `in volume ${stored.volumeOf(outer)}. To keep using that file, mount only ${outer.name}`;
    dangers.push(...(await ifWritten(outer, below, stored, { service, text })));
  }
  return dangers;
}

/** Whether the service gets this path of the directory from the same place on this machine, through one of these sources. */
const isSentBy = (
  inner: readonly BindSource[],
  outer: BindSource,
  { service, target }: BindUse,
  below: string,
): boolean =>
  inner.some(
    ({ path, uses }) =>
      isWithin(join(outer.path, below), path) &&
      uses.some(
        (use) =>
          use.service === service && use.target === posix.join(target, relative(outer.path, path)),
      ),
  );

/** The leader asks about such a mount, as for any other data (CHG1). */
const replacesData = (use: BindUse, cover: string): boolean =>
  isWriter(use) &&
  containerOf(use.spec).mounts.some(
    (mount) => isVolume(mount) && !mount.readonly && normalTarget(mount.target) === cover,
  );

/**
 * The dangers of the mounts that deployed services get inside a directory's volume.
 * @param singles the single files among the sources, for which `hiddenFileDangers` asks
 */
export async function newCoverDangers(
  outer: BindSource,
  sources: readonly BindSource[],
  singles: readonly BindSource[],
  stored: StoredBinds,
): Promise<readonly Finding[]> {
  const inner = sources.filter((each) => each !== outer && isWithin(each.path, outer.path));
  const deployed = stored.archives.of(outer).flatMap(({ outline }) => outline);
  const dangers: Finding[] = [];
  for (const use of outer.uses) {
    const { service, target } = use;
    for (const cover of coversOf(use)) {
      const below = posix.relative(target, cover);
      if (!stored.shows(outer, use, below) || isSentBy(singles, outer, use, below)) continue;
      const hides = `the new mount at ${placeOf({ ...use, target: cover })} hides`;
      const text =
        `${hides} what containers have written there, which stays in volume ${stored.volumeOf(outer)}. ` +
        'To keep using it, copy it into a volume of its own with "skein cp"';
      if (!replacesData(use, cover))
        dangers.push(...(await ifWritten(outer, below, stored, { service, text })));
      const lost = deployed
        .filter(({ kind, ignoredAs }) => kind !== 'directory' && ignoredAs === undefined)
        .map(({ path }) => path)
        .filter((path) => path.startsWith(`${below}/`) && !isPlaceholder(path))
        .filter((path) => !isSentBy(inner, outer, use, path));
      if (lost.length === 0) continue;
      const names = pathsText([...new Set(lost)].map((path) => `${outer.name}/${path}`));
      const advice = 'To keep sending such a file, mount it by itself with ":ro"';
      dangers.push(warning('replaced', service, '', `${hides} ${names}. ${advice}`));
    }
  }
  return dangers;
}
