/** Plans and applies in one call. */
import type { Cluster } from '../../cluster.ts';
import { type Applied, apply } from '../apply/apply.ts';
import { planDeploy } from '../plan/plan.ts';
import type { DesiredStack } from '../steps.ts';

export const deployStack = async (
  cluster: Cluster,
  desired: DesiredStack,
  prune = true,
): Promise<Applied> => apply(cluster, await planDeploy(cluster, desired, { prune }));
