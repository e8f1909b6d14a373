/**
 * Stopped services. The spec itself asks for no tasks, so the service stays stopped under any leader: a replicated
 * service has 0 replicas and its former count in a label, and a global service has a constraint that no node meets.
 * A job has only a label, which the leader must know.
 */
import { deepEqual } from '../kit/deep-equal.ts';
import type { ServiceSpec } from '../wire/gen/specs.ts';
import { Placement } from '../wire/gen/types.ts';
import { withServiceLabel } from './services/job-runs.ts';
import { LABELS } from './labels/table.ts';

const STOPPED_LABEL = LABELS.stoppedReplicas.key;
export const STOPPED_JOB_LABEL = LABELS.stoppedJob.key;
const STOPPED_CONSTRAINT = 'node.id==stopped';

/** The replica count that a start restores; undefined unless this is a stopped replicated service. */
export function stoppedReplicasOf({ mode, annotations }: ServiceSpec): number | undefined {
  if (mode?.case !== 'replicated' || mode.value.replicas !== 0n) return undefined;
  const text = annotations.labels[STOPPED_LABEL] ?? '';
  return /^\d{1,9}$/.test(text) ? Number(text) : undefined;
}

const isJob = ({ mode }: ServiceSpec): boolean =>
  mode?.case === 'replicatedJob' || mode?.case === 'globalJob';

export function isStopped(spec: ServiceSpec): boolean {
  if (isJob(spec)) return STOPPED_JOB_LABEL in spec.annotations.labels;
  return spec.mode?.case === 'global'
    ? (spec.task.placement?.constraints.includes(STOPPED_CONSTRAINT) ?? false)
    : stoppedReplicasOf(spec) !== undefined;
}

export function stoppedSpec(spec: ServiceSpec): ServiceSpec {
  const { mode, annotations, task } = spec;
  if (isStopped(spec)) return spec;
  if (isJob(spec)) return withServiceLabel(spec, STOPPED_JOB_LABEL, 'true');
  if (mode?.case === 'replicated') {
    const labels = { ...annotations.labels, [STOPPED_LABEL]: String(mode.value.replicas) };
    return withReplicas({ ...spec, annotations: { ...annotations, labels } }, 0);
  }
  if (mode?.case !== 'global') return spec;
  const placement = task.placement ?? Placement.create();
  const constraints = [...placement.constraints, STOPPED_CONSTRAINT];
  return { ...spec, task: { ...task, placement: { ...placement, constraints } } };
}

export function startedSpec(spec: ServiceSpec): ServiceSpec {
  if (isJob(spec)) return withServiceLabel(spec, STOPPED_JOB_LABEL, undefined);
  const replicas = stoppedReplicasOf(spec);
  if (replicas !== undefined) return withReplicas(withoutLabel(spec), replicas);
  const { task } = spec;
  if (task.placement === undefined || !isStopped(spec)) return spec;
  const constraints = task.placement.constraints.filter((each) => each !== STOPPED_CONSTRAINT);
  const placement = { ...task.placement, constraints };
  const isEmpty = deepEqual(placement, Placement.create());
  return { ...spec, task: { ...task, placement: isEmpty ? undefined : placement } };
}

/** Scaling a stopped service starts it, after which its former count must not come back. */
export const withoutStaleStop = (spec: ServiceSpec): ServiceSpec =>
  isStopped(spec) ? spec : withoutLabel(spec);

const withoutLabel = (spec: ServiceSpec): ServiceSpec =>
  withServiceLabel(spec, STOPPED_LABEL, undefined);

const withReplicas = (spec: ServiceSpec, replicas: number): ServiceSpec => ({
  ...spec,
  mode: { case: 'replicated', value: { replicas: BigInt(replicas) } },
});
