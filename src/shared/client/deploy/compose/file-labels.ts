/** Stores with a service what decides its order and readiness, and only its file shows: `build` and `expose` (SVC94). */
import { SOURCE_LABEL } from '../../../model/images/built.ts';
import { isJob } from '../../../model/checks/service-checks.ts';
import { EXPOSED_LABEL } from '../../../model/services/declared-ports.ts';
import { withServiceLabel } from '../../../model/services/job-runs.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import type { Draft } from '../draft.ts';

/** A range counts as its first port. */
export const exposedPortsOf = ({ annotations }: ServiceSpec, { desired }: Draft): string[] =>
  (desired.composeOnly?.[annotations.name]?.exposed ?? []).flatMap(
    (text) => /^(\d+)(?:-\d+)?(?:\/tcp)?$/i.exec(text)?.[1] ?? [],
  );

export function withFileLabels(spec: ServiceSpec, draft: Draft): ServiceSpec {
  if (isJob(spec)) return spec;
  const isBuilt = draft.desired.composeOnly?.[spec.annotations.name]?.isBuilt === true;
  return withServiceLabel(
    withServiceLabel(spec, SOURCE_LABEL, isBuilt ? 'build' : 'image'),
    EXPOSED_LABEL,
    exposedPortsOf(spec, draft).join(',') || undefined,
  );
}

/** For comparing with the stored spec: a service of an older version gets the labels only with another change. */
export const withStoredFileLabels = (spec: ServiceSpec, stored: ServiceSpec): ServiceSpec =>
  SOURCE_LABEL in stored.annotations.labels
    ? spec
    : withServiceLabel(withServiceLabel(spec, SOURCE_LABEL, undefined), EXPOSED_LABEL, undefined);
