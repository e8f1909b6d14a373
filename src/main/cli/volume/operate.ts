/** Gives a move, failover, revert or restore of volumes the verdict on routes that every other change has. */
import type { Cluster } from '../../../shared/client/cluster.ts';
import { boundServices } from '../../../shared/client/consequences/facts.ts';
import { resuming } from '../../../shared/client/deploy/apply/resume.ts';
import { isUnavailable } from '../../../shared/model/data/volume-status.ts';
import { stackOf } from '../../../shared/stack/labels.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';
import type { NamedVolume } from '../../../shared/wire/gen/volumes.ts';
import { moveAndCheckRoutes } from '../rollout/moved-routes.ts';
import type { Terminal } from '../terminal/terminal.ts';
import { listVolumes } from './lookup.ts';

export type Operation = {
  readonly volumes: readonly NamedVolume[];
  readonly timeoutMs: number;
  readonly detach: boolean;
};

const partOf = (service: Service): string => stackOf(service) ?? service.id;

/** Whether the service uses one of the volumes, or another service of its stack does. */
function dependsOn(volumes: readonly NamedVolume[], service: Service, all: readonly Service[]) {
  const users = volumes.flatMap(boundServices);
  return all.some(
    (each) => users.includes(each.spec.annotations.name) && partOf(each) === partOf(service),
  );
}

/** @param run begins the operation and follows it. Resolves with the services that it has waited for. */
export async function operateOnVolumes(
  cluster: Cluster,
  terminal: Terminal,
  { volumes, timeoutMs, detach }: Operation,
  run: () => Promise<readonly Service[]>,
): Promise<void> {
  if (detach) return void (await run());
  await moveAndCheckRoutes(cluster, terminal, {
    timeoutMs,
    mayReplace: (service, all) => dependsOn(volumes, service, all),
    run: async () => {
      const waited = await run();
      if (waited.length === 0) return [];
      // Lost volumes may be recovered one at a time, and the site can answer only after the last.
      const lost = (await resuming(cluster, () => listVolumes(cluster))).filter(isUnavailable);
      const { services } = await resuming(cluster, () => cluster.control.ListServices({}));
      return waited.filter((each) => !dependsOn(lost, each, services)).map(({ id }) => id);
    },
  });
}
