/** The console's `skein volume failover`. */
import { ClientError } from '../../../shared/client/errors.ts';
import { requireFeature } from '../../../shared/client/features.ts';
import { failoverQuestion } from '../../../shared/client/text/failover-question.ts';
import type { FailoverPlan } from '../../../shared/console/protocol.ts';
import { referenceOf } from '../../../shared/model/data/volume-reference.ts';
import { plainTime } from '../../../shared/wire/runtime.ts';
import type { ConsoleRequest } from '../api/handler.ts';

export async function planFailover(
  { cluster }: Pick<ConsoleRequest, 'cluster'>,
  reference: string,
): Promise<FailoverPlan> {
  await requireFeature(cluster, 'volume-moves');
  const { volumes } = await cluster.volumes.ListNamedVolumes({});
  const [volume, other] = volumes.filter((each) =>
    [each.id, each.name, referenceOf(each, volumes)].includes(reference),
  );
  if (volume === undefined || other !== undefined) {
    const why = volume === undefined ? 'it was not found' : 'several volumes have that name';
    throw new ClientError(
      'refused',
      `cannot fail over volume ${reference}: ${why}; select it on the Volumes page`,
    );
  }
  const plan = await cluster.volumes.FailOver({ id: volume.id, dryRun: true });
  return {
    question: failoverQuestion(volume, volumes, plan, cluster.clock.nowMs()),
    reference: referenceOf(volume, volumes),
    request: { id: volume.id, dataAt: plainTime(plan.dataAt ?? {}) },
  };
}
