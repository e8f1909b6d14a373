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

export const listedVolumes = ({ stage, engines }: VolumeCluster): readonly NamedVolume[] =>
  stage.store.view((view) =>
    listVolumes(view, () => undefined).map((volume) => {
      const { name } = volume;
      const report = ReportedVolume.create({ name, isLocal: true, stack: 'shop' });
      const holders = engines.filter((engine) => engine.volumes.has(name));
      const reports = new Map(holders.map(({ id }) => [id, report]));
      const mounts = serviceMounts(view).get(name) ?? [];
      return { ...volume, split: splitOf(view, volume, mounts, reports) };
    }),
  );

export async function splitProblems(cluster: VolumeCluster): Promise<readonly Found[]> {
  const response = ListNamedVolumesResponse.create({ volumes: listedVolumes(cluster) });
  const source = splitData({
    store: cluster.stage.store,
    call: ({ write }) => write(ListNamedVolumesResponse.encode(response)),
  });
  return (await source.read()).found;
}
