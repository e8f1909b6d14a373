/** Under version 0.3 a Redis master saw its replicas under their hosts' addresses, and open connections keep those. */
import { featureRefusal } from '../../../shared/model/features.ts';
import { isPeer } from '../../../shared/model/networks/peer-services.ts';
import type { ManagerFeatures } from '../../../shared/wire/gen/operations.ts';
import type { ServiceSpec } from '../../../shared/wire/gen/specs.ts';

/** Any feature that version 0.3 lacks. */
const NEWER = { feature: 'release-checks', of: 'managers' } as const;

function mentionsSentinel(spec: ServiceSpec): boolean {
  if (spec.task.runtime?.case !== 'container') return false;
  const { image, command, args } = spec.task.runtime.value;
  return [spec.annotations.name, image, ...command, ...args].some((text) => /sentinel/i.test(text));
}

/** @param managers from before the upgrade */
export function sentinelWarning(
  specs: readonly ServiceSpec[],
  managers: readonly ManagerFeatures[],
): string | undefined {
  if (featureRefusal([NEWER], managers) === undefined) return undefined;
  if (!specs.some(isPeer) || !specs.some(mentionsSentinel)) return undefined;
  return (
    'Redis Sentinel cannot fail over while it has the addresses that version 0.3 gave it; once all nodes are upgraded, ' +
    'run "CLIENT KILL TYPE replica" on the master, and then "SENTINEL RESET *" on each Sentinel'
  );
}
