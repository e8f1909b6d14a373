/** Lets a stack's name stand for its volumes in `skein backup create`, `ls` and `drill`. A volume's name wins. */
import type { Cluster } from '../../../shared/client/cluster.ts';
import { stackOf } from '../../../shared/stack/labels.ts';
import { VolumeRecordState } from '../../../shared/wire/gen/volume_records.ts';
import type { NamedVolume } from '../../../shared/wire/gen/volumes.ts';
import { listVolumes } from '../volume/lookup.ts';

/** Those that a task has used, including any without a record. Empty if the word names a volume, or no such stack. */
export async function stackVolumes(
  cluster: Cluster,
  word: string,
): Promise<readonly NamedVolume[]> {
  const all = await listVolumes(cluster);
  if (word === '' || all.some(({ name }) => name === word)) return [];
  const { services } = await cluster.control.ListServices({});
  const own = new Set(
    services.filter((each) => stackOf(each) === word).map(({ spec }) => spec.annotations.name),
  );
  return all
    .filter(({ record, usedBy }) => record?.stack === word || usedBy.some((name) => own.has(name)))
    .filter(({ record }) => record?.state !== VolumeRecordState.NEW);
}
