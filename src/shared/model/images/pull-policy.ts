/** When a tag is looked up in its registry (docs/deploy/images.md). */
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import type { Annotations } from '../../wire/gen/types.ts';
import { LABELS } from '../labels/table.ts';

/** `always`: for every task. `missing`: only if the engine does not have the image. `never`: only from the cluster's store. */
export type PullPolicy = 'always' | 'missing' | 'never';

/** A service label, so that changing it restarts no task. Docker Engines ignore it. */
export const PULL_LABEL = LABELS.pull.key;

/** The policy that a service's labels ask for, if any. */
export function pullPolicyOf(labels: Readonly<Record<string, string>>): PullPolicy | undefined {
  const value = labels[PULL_LABEL];
  return value === 'always' || value === 'missing' || value === 'never' ? value : undefined;
}

export const neverPulls = ({ annotations }: ServiceSpec): boolean =>
  pullPolicyOf(annotations.labels) === 'never';

export const withPullPolicy = (annotations: Annotations, policy: PullPolicy): Annotations => ({
  ...annotations,
  labels: { ...annotations.labels, [PULL_LABEL]: policy },
});

/** With these annotations, a node asks no registry for an image that it has. */
export const preferringLocal = (annotations: Annotations): Annotations =>
  pullPolicyOf(annotations.labels) === 'never'
    ? annotations
    : withPullPolicy(annotations, 'missing');

/** The policy of a worker or a command. The variable is the one that dockerd reads. */
export function hostPullPolicy(
  env: Readonly<Record<string, string | undefined>>,
): 'always' | 'missing' {
  return env['DOCKER_SERVICE_PREFER_OFFLINE_IMAGE'] === '1' ? 'missing' : 'always';
}
