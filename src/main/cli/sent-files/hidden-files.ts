/**
 * On one host, `./data/users.json` is the same file whether it is mounted by itself or with `./data`. In the cluster,
 * its own mount starts with the version of this machine (CHG33).
 */
import { relative, sep } from 'node:path';
import { type Finding, warning } from '../../../shared/client/consequences/facts.ts';
import { pathsIn, sentFileDangers } from '../../../shared/client/consequences/sent-files.ts';
import { EMPTY_DIRECTORY } from '../../../shared/host/file-archive.ts';
import { type BindSource, isWithin } from './bind-sources.ts';
import type { StoredBinds } from './stored-binds.ts';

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
    const volume = stored.volumeOf(outer);
    const { changes, failures } = await stored.preview(outer, [EMPTY_DIRECTORY], [below]);
    dangers.push(...sentFileDangers({ service, volume, name }, { changes: [], failures }));
    if (!pathsIn(changes, 'heldBack').includes(below)) continue;
    const text =
      `service ${service} gets ${name} from this machine, and not the file that a container has written, which stays ` +
      `in volume ${volume}. To keep using that file, mount only ${outer.name}`;
    dangers.push(warning('replaced', service, volume, text));
  }
  // Without a volume's name, they count even if that volume gets no other files.
  return dangers.map((danger) => ({ ...danger, data: '' }));
}
