/**
 * Decides what a deploy does. Objects carry the stack's name as a label: what is as the files say is left alone,
 * and what carries the label and is no longer in the files can be pruned.
 */
import type { Cluster } from '../cluster.ts';
import { Draft } from './draft.ts';
import { networkWarnings } from './network-warnings.ts';
import { planNetworks } from './networks.ts';
import { newVolumeWarnings } from './new-volumes.ts';
import { planConfigs, planSecrets } from './payloads.ts';
import { planPruning } from './pruning.ts';
import { planServices } from './services.ts';
import { type ClusterState, readState } from './state.ts';
import type { DesiredStack, Plan } from './steps.ts';
import { planVolumes } from './volumes.ts';

export type PlanOptions = {
  /** Whether to remove what the stack has and the files do not, or only such services. */
  readonly prune?: boolean | 'services';
  /** The names of services that stay as they are, although they are not desired. */
  readonly keep?: ReadonlySet<string>;
};

/** Pure: the same arguments give the same plan. */
export function plan(
  desired: DesiredStack,
  current: ClusterState,
  { prune = false, keep }: PlanOptions = {},
): Plan {
  const draft = new Draft(desired, current, prune !== false, keep);
  // A service's first task must find the mode of its volume in place.
  planVolumes(draft);
  draft.warnings.push(...newVolumeWarnings(draft));
  const objects = {
    networks: planNetworks(draft),
    secrets: planSecrets(draft),
    configs: planConfigs(draft),
  };
  const { planned, remaining } = planServices(draft, objects);
  draft.warnings.push(...networkWarnings(draft, objects.networks, remaining));
  if (prune !== 'services') planPruning(draft, objects, remaining);
  const { refusals, changes, steps, warnings } = draft;
  return refusals.length > 0
    ? { refusals, changes: [], steps: [], services: [] }
    : { refusals, changes, steps, services: planned, ...(warnings.length > 0 && { warnings }) };
}

/** Reads the cluster and plans. */
export const planDeploy = async (
  cluster: Cluster,
  desired: DesiredStack,
  options?: PlanOptions,
): Promise<Plan> => plan(desired, await readState(cluster, desired), options);
