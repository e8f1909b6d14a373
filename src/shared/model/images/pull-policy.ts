/** When a tag is looked up in its registry (docs/deploy/images.md). */
import { LABELS } from '../labels/table.ts';

/** `always`: for every task. `missing`: only if the engine does not have the image. */
export type PullPolicy = 'always' | 'missing';

/** A service label, so that changing it restarts no task. Docker Engines ignore it. */
export const PULL_LABEL = LABELS.pull.key;

/** The policy that a service's labels ask for, if any. */
export function pullPolicyOf(labels: Readonly<Record<string, string>>): PullPolicy | undefined {
  const value = labels[PULL_LABEL];
  return value === 'always' || value === 'missing' ? value : undefined;
}

/** The policy of a worker or a command. The variable is the one that dockerd reads. */
export function hostPullPolicy(env: Readonly<Record<string, string | undefined>>): PullPolicy {
  return env['DOCKER_SERVICE_PREFER_OFFLINE_IMAGE'] === '1' ? 'missing' : 'always';
}
