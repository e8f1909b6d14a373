/** The verdict on routes for commands that replace tasks without a change of their spec, and wait for the tasks themselves (EDG64). */
import type { Cluster } from '../../../shared/client/cluster.ts';
import { resuming } from '../../../shared/client/deploy/apply/resume.ts';
import { changeServices } from '../../../shared/client/rollout/change.ts';
import { awaitedPorts } from '../../../shared/model/readiness.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';
import type { Terminal } from '../terminal/terminal.ts';
import { progressOn } from './progress.ts';
import { waitForServices } from './wait.ts';

export type Move = {
  /** For the move and the check together; 0 for no limit. */
  readonly timeoutMs: number;
  /** Selects the services whose routes are checked before the move. */
  readonly mayReplace: (service: Service, all: readonly Service[]) => boolean;
  /** Resolves with the IDs of the services whose tasks it has replaced. */
  readonly run: () => Promise<readonly string[]>;
};

/** @throws NotConverged if the route of a moved service no longer answers; or what `run` throws */
export async function moveAndCheckRoutes(
  cluster: Cluster,
  terminal: Terminal,
  { timeoutMs, mayReplace, run }: Move,
): Promise<void> {
  const { clock, control } = cluster;
  const endMs = clock.nowMs() + timeoutMs;
  const { services } = await resuming(cluster, () => control.ListServices({}));
  const routed = services.filter(
    (each) => awaitedPorts(each.spec.annotations.labels).length > 0 && mayReplace(each, services),
  );
  if (routed.length === 0) return void (await run());
  const store = async (): Promise<Service[]> => {
    const replaced = await run();
    return routed.filter(({ id }) => replaced.includes(id));
  };
  await changeServices(
    cluster,
    { verb: 'move', serviceIds: routed.map(({ id }) => id), store },
    {
      follow: (targets) =>
        waitForServices(cluster, targets, {
          timeoutMs: timeoutMs > 0 ? Math.max(1, endMs - clock.nowMs()) : 0,
          progress: progressOn(terminal, true),
        }),
    },
  );
}
