/** An anonymous volume or a single file can be backed up only once its node has reported a write to it (ANON15, BIND42). */
import type { Cluster } from '../../../shared/client/cluster.ts';
import { taskCount } from '../../../shared/client/consequences/facts.ts';
import { allVolumes, listServiceData } from '../../../shared/client/data-notes.ts';
import { sharesFile } from '../../../shared/model/data/data-sharing.ts';
import { fileVolumeName } from '../../../shared/model/data/file-volumes.ts';
import { keptVersionsOf } from '../../../shared/model/data/mount-labels.ts';
import { stackOf } from '../../../shared/stack/labels.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';

/** A node looks for writes every 2 seconds, unless the image has filled the volume with many files. */
const REPORT_WAIT_MS = 3000;

async function unrecorded(cluster: Cluster, services: readonly Service[]): Promise<string[]> {
  return (await listServiceData(cluster)).flatMap(({ service, anonymousVolumes, nodeIds }) => {
    const spec = services.find((each) => each.spec.annotations.name === service)?.spec;
    if (spec?.mode?.case !== 'replicated' || nodeIds.length === 0) return [];
    return anonymousVolumes
      .filter(({ isKept, names }) => isKept && names.length < taskCount(spec))
      .map(
        ({ target, names }) =>
          `${target} of ${names.length > 0 ? 'some replicas of ' : ''}service ${service} is not in this backup, because no write to ` +
          'that anonymous volume has been seen yet. If it has data, back up again once "skein volume ls" lists it',
      );
  });
}

/** Whether a file that the services can write to would still get a volume for its first write. */
async function mayGetFileVolume(cluster: Cluster, services: readonly Service[]): Promise<boolean> {
  const names = services.flatMap(({ spec }) =>
    keptVersionsOf(spec.task)
      .filter((file) => file.writes && sharesFile(spec, file))
      .map((file) => fileVolumeName(stackOf({ spec }) ?? '', file.name)),
  );
  const volumes = names.length === 0 ? [] : await allVolumes(cluster);
  return names.some((name) => volumes.every((volume) => volume.name !== name));
}

/** Returns a warning for each path that still has no recorded volume. */
export async function awaitFirstWrites(
  cluster: Cluster,
  services: readonly Service[],
): Promise<string[]> {
  const hasUnrecorded = (await unrecorded(cluster, services)).length > 0;
  if (!hasUnrecorded && !(await mayGetFileVolume(cluster, services))) return [];
  await cluster.clock.sleep(REPORT_WAIT_MS);
  return unrecorded(cluster, services);
}
