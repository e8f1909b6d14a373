/**
 * What a cluster keeps about Docker Engines as managers, in labels of its own, which stock clients keep.
 *
 * Whether they may become managers beside Skein's: while both vote, a leader that dies is missed for ten
 * seconds and more, so somebody has to want it. And which of them managed before Skein did, for the way back.
 */
import type { ClusterSpec, NodeSpec } from '../../wire/gen/specs.ts';
import { withLabel } from '../cluster-labels.ts';
import { LABELS } from '../labels/table.ts';

const LABEL = LABELS.engineManagers.key;
const ALLOWED = 'allowed';
const FORMER_LABEL = LABELS.formerManagers.key;

/** How it is allowed, for whoever was refused. */
export const HOW_TO_ALLOW = 'skein cluster update --engine-managers allowed';

export function allowsEngineManagers(spec: ClusterSpec | undefined): boolean {
  return spec?.annotations.labels[LABEL] === ALLOWED;
}

export const withEngineManagers = (spec: ClusterSpec, allowed: boolean): ClusterSpec =>
  withLabel(spec, LABEL, allowed ? ALLOWED : undefined);

/** The ids of the engines that managed when Skein took over, as far as they are remembered. */
export const formerManagers = (spec: ClusterSpec): readonly string[] =>
  spec.annotations.labels[FORMER_LABEL]?.split(',') ?? [];

export const withFormerManagers = (spec: ClusterSpec, nodeIds: readonly string[]): ClusterSpec =>
  withLabel(spec, FORMER_LABEL, nodeIds.length === 0 ? undefined : nodeIds.join(','));

/**
 * A node label: the node counts as a manager in placement constraints, whatever its role. It is not
 * derived from the cluster's list, which older takeovers also wrote: their tasks were placed without it.
 */
export const FORMER_MANAGER_LABEL = LABELS.formerManager.key;

export const isFormerManager = (spec: NodeSpec): boolean =>
  spec.annotations.labels[FORMER_MANAGER_LABEL] === 'true';

export function asFormerManager(spec: NodeSpec, isFormer: boolean): NodeSpec {
  const { [FORMER_MANAGER_LABEL]: _, ...others } = spec.annotations.labels;
  const labels = isFormer ? { ...others, [FORMER_MANAGER_LABEL]: 'true' } : others;
  return { ...spec, annotations: { ...spec.annotations, labels } };
}
