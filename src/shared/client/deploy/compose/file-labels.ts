/** Stores with a service what decides its order and readiness, and only its file shows: `build`, `expose` (SVC94) and `service_healthy` (DOC122). */
import { SOURCE_LABEL } from '../../../model/images/built.ts';
import { isJob } from '../../../model/checks/service-checks.ts';
import { type Need, needsOf } from '../../../model/depends-on.ts';
import { AWAITED_HEALTHY_LABEL, hasHealthCheck } from '../../../model/readiness.ts';
import { EXPOSED_LABEL } from '../../../model/services/declared-ports.ts';
import { withServiceLabel } from '../../../model/services/job-runs.ts';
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

function isAwaitedHealthy(spec: ServiceSpec, { desired: { services, selection } }: Draft): boolean {
  const isNeed = ({ name, condition }: Need): boolean =>
    name === spec.annotations.name && condition === 'healthy';
  return [...services, ...(selection?.others ?? []), ...(selection?.pending ?? [])].some(
    ({ annotations }) => needsOf(annotations.labels).some(isNeed),
  );
}

export function withFileLabels(spec: ServiceSpec, draft: Draft): ServiceSpec {
  if (isJob(spec)) return spec;
  const isBuilt = draft.desired.composeOnly?.[spec.annotations.name]?.isBuilt === true;
  const isAwaited = !hasHealthCheck(spec) && isAwaitedHealthy(spec, draft);
  return withLabels(spec, {
    [SOURCE_LABEL]: isBuilt ? 'build' : 'image',
    [EXPOSED_LABEL]: exposedPortsOf(spec, draft).join(',') || undefined,
    [AWAITED_HEALTHY_LABEL]: isAwaited ? 'true' : undefined,
  });
}

/** For comparing with the stored spec: a service of an older version gets the labels only with another change. */
export const withStoredFileLabels = (spec: ServiceSpec, stored: ServiceSpec): ServiceSpec =>
  SOURCE_LABEL in stored.annotations.labels ? spec : withLabels(spec, {});
