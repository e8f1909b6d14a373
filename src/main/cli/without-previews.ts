/** Leaves previews out of what a patch, a drain, a recovery and `doctor` examine, so that they hold nothing up (PRV22). */
import type { Cluster } from '../../shared/client/cluster.ts';
import { listPreviews } from '../../shared/client/previews.ts';
import { stackOf } from '../../shared/stack/labels.ts';
import type { Service, Task } from '../../shared/wire/gen/objects.ts';
import type { NamedVolume } from '../../shared/wire/gen/volumes.ts';
import type { CallOptions } from '../../shared/rpc/service.ts';

/** Each function returns whether the object belongs to no preview. */
export async function readOrdinary(cluster: Pick<Cluster, 'previews'>, call?: CallOptions) {
  const previews = new Set((await listPreviews(cluster, '', call)).map(({ stack }) => stack));
  const stack = (name = ''): boolean => !previews.has(name);
  return {
    service: (service: Service): boolean => stack(stackOf(service)),
    task: (task: Task): boolean =>
      stack(stackOf({ spec: { annotations: task.serviceAnnotations } })),
    volume: ({ record }: NamedVolume): boolean => stack(record?.stack),
  };
}
