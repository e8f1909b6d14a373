/**
 * Decides what a deploy does. Objects carry the stack's name as a label: what is as the files say is left alone,
 * and what carries the label and is no longer in the files can be pruned.
 */
import { modeName } from '../../model/volumes.ts';
import { VolumeMode } from '../../wire/gen/volume_records.ts';
import type { Cluster } from '../cluster.ts';
import { Draft } from './draft.ts';
import { planNetworks } from './networks.ts';
import { planConfigs, planSecrets } from './payloads.ts';
import { planPruning } from './pruning.ts';
import { planServices } from './services.ts';
import { type ClusterState, readState } from './state.ts';
import type { DesiredStack, Plan } from './steps.ts';

export type PlanOptions = {
  /** Whether to remove what the stack has and the files do not. */
  readonly prune?: boolean;
};

/** Pure: the same arguments give the same plan. */
export function plan(
  desired: DesiredStack,
  current: ClusterState,
  { prune = false }: PlanOptions = {},
): Plan {
  const draft = new Draft(desired, current, prune);
  // A service's first task must find the mode of its volume in place.
  planVolumeModes(draft);
  const objects = {
    networks: planNetworks(draft),
    secrets: planSecrets(draft),
    configs: planConfigs(draft),
  };
  const { planned, remaining } = planServices(draft, objects);
  planPruning(draft, objects, remaining);
  const { refusals, changes, steps } = draft;
  return refusals.length > 0
    ? { refusals, changes: [], steps: [], services: [] }
    : { refusals, changes, steps, services: planned };
}

/** Reads the cluster and plans. */
export const planDeploy = async (
  cluster: Cluster,
  desired: DesiredStack,
  options?: PlanOptions,
): Promise<Plan> => plan(desired, await readState(cluster, desired), options);

function planVolumeModes(draft: Draft): void {
  for (const { name, mode } of draft.desired.volumes) {
    const subject = { kind: 'volume', name } as const;
    const check = draft.current.volumeModes.get(name) ?? {
      changed: true,
      previous: VolumeMode.UNSET,
    };
    if ('refusal' in check) draft.refuse(check.code, subject, check.refusal);
    else if (check.changed) {
      const before = check.previous === VolumeMode.UNSET ? 'default' : modeName(check.previous);
      draft.steps.push({ op: 'set-volume-mode', name, mode });
      draft.record('updated', subject, [`mode: ${before} -> ${modeName(mode)}`]);
    } else draft.record('unchanged', subject);
  }
}
