/** Stores with a service what decides its order and readiness, and only its file shows: `build`, `expose` (SVC94) and the conditions on which others await it (DOC122, DOC200). */
import { SOURCE_LABEL } from '../../../model/images/built.ts';
import { isJob } from '../../../model/checks/service-checks.ts';
import { type Need, needsOf } from '../../../model/depends-on.ts';
import {
  AWAITED_COMPLETED_LABEL,
  AWAITED_HEALTHY_LABEL,
  hasHealthCheck,
} from '../../../model/readiness.ts';
import { declaresPort, EXPOSED_LABEL } from '../../../model/services/declared-ports.ts';
import { withServiceLabel } from '../../../model/services/job-runs.ts';
import { isServer } from '../../../model/services/servers.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import type { Draft } from '../draft.ts';

/** A range counts as its first port. */
export const exposedPortsOf = ({ annotations }: ServiceSpec, { desired }: Draft): string[] =>
  (desired.composeOnly?.[annotations.name]?.exposed ?? []).flatMap(
    (text) => /^(\d+)(?:-\d+)?(?:\/tcp)?$/i.exec(text)?.[1] ?? [],
  );

function isAwaited(spec: ServiceSpec, as: Need['condition'], { desired }: Draft): boolean {
  const { services, selection } = desired;
  const isNeed = ({ name, condition }: Need): boolean =>
    name === spec.annotations.name && condition === as;
  return [...services, ...(selection?.others ?? []), ...(selection?.pending ?? [])].some(
    ({ annotations }) => needsOf(annotations.labels).some(isNeed),
  );
}

export function withFileLabels(spec: ServiceSpec, draft: Draft): ServiceSpec {
  if (isJob(spec)) return spec;
  const isBuilt = draft.desired.composeOnly?.[spec.annotations.name]?.isBuilt === true;
  const hasCheck = hasHealthCheck(spec);
  const labelled = Object.entries({
    [SOURCE_LABEL]: isBuilt ? 'build' : 'image',
    [EXPOSED_LABEL]: exposedPortsOf(spec, draft).join(',') || undefined,
    [AWAITED_HEALTHY_LABEL]: !hasCheck && isAwaited(spec, 'healthy', draft) ? 'true' : undefined,
  }).reduce((result, [key, value]) => withServiceLabel(result, key, value), spec);
  const isCheckedJob =
    (hasCheck || declaresPort(labelled)) && !isServer(spec) && isAwaited(spec, 'completed', draft);
  return withServiceLabel(labelled, AWAITED_COMPLETED_LABEL, isCheckedJob ? 'true' : undefined);
}
