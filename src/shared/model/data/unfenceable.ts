/** The tasks that a fence in their own network namespace would not hold. */
import type { TaskSpec } from '../../wire/gen/specs.ts';
import { containerLabelsOf, hostSetting, joinsNetwork } from '../tasks/host-access.ts';

export const hasNetAdmin = (capabilities: readonly string[]): boolean =>
  capabilities.some((name) => /^(?:CAP_)?(?:NET_ADMIN|ALL)$/i.test(name));

/** Completes "service NAME ...". Undefined if its tasks can be fenced. */
export function whyUnfenceable(
  task: TaskSpec,
  isHostNetwork: (target: string) => boolean,
): string | undefined {
  if (task.networks.some(({ target }) => isHostNetwork(target))) return "uses the host's network";
  if (hostSetting(containerLabelsOf(task), 'privileged') !== '') return 'is privileged';
  if (joinsNetwork(containerLabelsOf(task))) return "uses another service's network";
  const added = task.runtime?.case === 'container' ? task.runtime.value.capabilityAdd : [];
  return hasNetAdmin(added) ? 'has the capability NET_ADMIN' : undefined;
}

export const unfenceableText = (service: string, volume: string, why: string): string =>
  `service ${service} writes to volume ${volume} and ${why}, so it cannot be fenced. Change the service, or use manual failover`;
