/** An anonymous volume can be backed up only once its node has reported a write to it (ANON15). */
import type { Cluster } from '../../../shared/client/cluster.ts';
import { taskCount } from '../../../shared/client/consequences/facts.ts';
import { listServiceData } from '../../../shared/client/data-notes.ts';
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

/** Returns a warning for each path that still has no recorded volume. */
export async function awaitFirstWrites(
  cluster: Cluster,
  services: readonly Service[],
): Promise<string[]> {
  if ((await unrecorded(cluster, services)).length === 0) return [];
  await cluster.clock.sleep(REPORT_WAIT_MS);
  return unrecorded(cluster, services);
}
