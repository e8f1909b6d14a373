/** Finds out what this node can do with its engine's volumes, without starting the volumes thread. */
import { access, constants, statfs } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { VolumeAbilities } from '../../../../shared/wire/gen/volume_jobs.ts';
import type { EngineStorage } from '../../../base/kit/engine-info.ts';
import { programStatus } from '../../../base/kit/programs/status.ts';

const may = (path: string, mode: number): Promise<boolean> =>
  access(path, mode).then(
    () => true,
    () => false,
  );

/** Empty if there is none. Only root can keep the owners of files. */
export async function problemOf(
  { root, isRootless }: EngineStorage,
  isCompanion: boolean,
): Promise<string> {
  if (isRootless) return 'its Docker Engine is rootless';
  if (process.geteuid?.() !== 0) return 'Skein does not run as root there';
  const volumes = join(root ?? '', 'volumes');
  // The engine's database shows that this is its directory, and not an empty one of the same name.
  if (root !== undefined && (await may(join(volumes, 'metadata.db'), constants.W_OK))) return '';
  const fix = isCompanion ? '; run skein node equip again' : '';
  return `Skein cannot write to the directory of its Docker Engine's volumes${fix}`;
}

export async function abilitiesOf(
  storage: EngineStorage,
  { port, isCompanion }: { readonly port: number; readonly isCompanion: boolean },
): Promise<VolumeAbilities> {
  const problem = await problemOf(storage, isCompanion);
  const { root = '', remapsUsers } = storage;
  const disk = problem === '' ? await statfs(join(root, 'volumes')) : undefined;
  const [rsync, restic, ...others] = await Promise.all([
    programStatus('rsync'),
    programStatus('restic'),
    ...(isCompanion ? [] : [programStatus('nft')]),
  ]);
  return VolumeAbilities.create({
    problem,
    hasRsync: rsync.problem === '',
    hasRestic: restic.problem === '',
    programs: [rsync, restic, ...others],
    keepsLeases: !isCompanion,
    freeBytes: disk === undefined ? 0 : disk.bavail * disk.bsize,
    port,
    // With userns-remap, the engine's directory is named UID.GID.
    rootOwner: remapsUsers ? basename(root).replace('.', ':') : '0:0',
  });
}
