/** What a manager reports about split data, if the nodes report the volumes on the simulated disks. */
import type { Found } from '../../../src/main/status/problems/source.ts';
import { splitData } from '../../../src/main/status/problems/data/split-data.ts';
import { listVolumes } from '../../../src/main/workloads/volumes/listing.ts';
import { serviceMounts } from '../../../src/main/workloads/volumes/mounts.ts';
import { splitOf } from '../../../src/main/workloads/volumes/split.ts';
import {
  ListNamedVolumesResponse,
  type NamedVolume,
  ReportedVolume,
} from '../../../src/shared/wire/gen/volumes.ts';
import type { VolumeCluster } from './cluster.ts';

/** The IDs of the nodes that report a volume of this name. */
type HoldersOf = (name: string) => readonly string[];

export const holdersNow = ({ engines }: VolumeCluster, name: string): readonly string[] =>
  engines.flatMap(({ id, volumes }) => (volumes.has(name) ? id : []));

export const listedVolumes = (
  cluster: VolumeCluster,
  holdersOf: HoldersOf = (name) => holdersNow(cluster, name),
): readonly NamedVolume[] =>
  cluster.stage.store.view((view) =>
    listVolumes(view, () => undefined).map((volume) => {
      const { name } = volume;
      const report = ReportedVolume.create({ name, isLocal: true, stack: 'shop' });
      const reports = new Map(holdersOf(name).map((id) => [id, report]));
      const mounts = serviceMounts(view).get(name) ?? [];
      return {
        ...volume,
        split: splitOf(view, volume, mounts, { reports, nowMs: cluster.stage.nowMs() }),
      };
    }),
  );

export async function splitProblems(
  cluster: VolumeCluster,
  holdersOf?: HoldersOf,
): Promise<readonly Found[]> {
  const response = ListNamedVolumesResponse.create({ volumes: listedVolumes(cluster, holdersOf) });
  const source = splitData({
    store: cluster.stage.store,
    call: ({ write }) => write(ListNamedVolumesResponse.encode(response)),
  });
  return (await source.read()).found;
}
