/** Stores with a service what decides its order and readiness, and only its file shows: `build`, `expose` (SVC94) and the conditions on which others await it (DOC122, DOC200). */
import { SOURCE_LABEL } from '../../../model/images/built.ts';
import { isJob } from '../../../model/checks/service-checks.ts';
import { FILES_LABEL } from '../../../model/data/data-sharing.ts';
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

const FILE_LABELS = [SOURCE_LABEL, EXPOSED_LABEL, AWAITED_HEALTHY_LABEL] as const;

const withLabels = (
  spec: ServiceSpec,
  values: Partial<Record<(typeof FILE_LABELS)[number], string | undefined>>,
): ServiceSpec =>
  FILE_LABELS.reduce((labelled, key) => withServiceLabel(labelled, key, values[key]), spec);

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
  const labelled = withLabels(spec, {
    [SOURCE_LABEL]: isBuilt ? 'build' : 'image',
    [EXPOSED_LABEL]: exposedPortsOf(spec, draft).join(',') || undefined,
    [AWAITED_HEALTHY_LABEL]: !hasCheck && isAwaited(spec, 'healthy', draft) ? 'true' : undefined,
  });
  const isCheckedJob =
    (hasCheck || declaresPort(labelled)) && !isServer(spec) && isAwaited(spec, 'completed', draft);
  return withServiceLabel(labelled, AWAITED_COMPLETED_LABEL, isCheckedJob ? 'true' : undefined);
}

/** For comparing with the stored spec: a service of an older version gets the labels only with another change. */
export function withStoredFileLabels(spec: ServiceSpec, { annotations }: ServiceSpec): ServiceSpec {
  const known = SOURCE_LABEL in annotations.labels ? spec : withLabels(spec, {});
  return [AWAITED_COMPLETED_LABEL, FILES_LABEL]
    .filter((key) => !(key in annotations.labels))
    .reduce((older, key) => withServiceLabel(older, key, undefined), known);
}
