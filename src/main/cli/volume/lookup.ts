/** Finds volumes by the names that users type: NAME, or NAME@NODE where several records share a name. */
import type { NamedVolume } from '../../../shared/wire/gen/volumes.ts';
import { CommandError } from '../command-error.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { requireFeature } from '../../../shared/client/features.ts';
import { byAlphabet } from '../../../shared/kit/alphabet.ts';
import { referenceOf } from '../../../shared/model/data/volume-reference.ts';
import { volumeTitle, withAllTitles } from '../../../shared/model/data/volume-titles.ts';

/** All volumes, sorted. @throws RpcError with the reason if the leader keeps no volume records */
export async function listVolumes(cluster: Cluster): Promise<readonly NamedVolume[]> {
  await requireFeature(cluster, 'volumes');
  const { volumes } = await cluster.volumes.ListNamedVolumes({});
  return volumes.toSorted(
    (a, b) => byAlphabet(a.name, b.name) || byAlphabet(a.hostname, b.hostname),
  );
}

/** The name of the anonymous volume with this title. Any other reference is returned as it is. */
export const resolveTitle = (reference: string, all: readonly NamedVolume[]): string =>
  all.find((volume) => volumeTitle(volume) === reference)?.name ?? reference;

const isMeant = (reference: string, { id, name, hostname, record }: NamedVolume): boolean =>
  reference === name ||
  (record !== undefined &&
    [id, `${name}@${hostname}`, `${name}@${record.home?.nodeId}`].includes(reference));

/** @throws CommandError if the reference names no volume, or several */
export async function findVolume(cluster: Cluster, reference: string): Promise<NamedVolume> {
  const all = await listVolumes(cluster);
  const resolved = resolveTitle(reference, all);
  const found = all.filter((volume) => isMeant(resolved, volume));
  const [first] = found;
  if (first === undefined) {
    throw new CommandError(`volume "${reference}" not found; list volumes with "skein volume ls"`);
  }
  if (found.length === 1) return first;
  const references = found.map((volume) => referenceOf(volume, all));
  throw new CommandError(`volume "${reference}" is ambiguous; use one of ${references.join(', ')}`);
}

/** @throws CommandError also for a volume without a record */
export async function findTrackedVolume(
  cluster: Cluster,
  reference: string,
  verb: string,
): Promise<NamedVolume> {
  const volume = await findVolume(cluster, reference);
  if (volume.record !== undefined) return volume;
  throw new CommandError(
    `cannot ${verb} volume ${volume.name}: the cluster does not track where its data is, because each ` +
      'node has its own or no task has used it yet',
  );
}

/** Shows anonymous volumes by their titles in the error of `work`, whether this process or the leader has written it. */
export async function withTitledErrors<T>(
  volumes: readonly NamedVolume[],
  work: () => Promise<T>,
): Promise<T> {
  try {
    return await work();
  } catch (error) {
    if (error instanceof Error) error.message = withAllTitles(error.message, volumes);
    throw error;
  }
}
