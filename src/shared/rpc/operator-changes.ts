/** The spec that each `Operator` call stores. The leader uses these, and so does a client whose leader lacks the calls. */
import { isJob } from '../model/checks/service-checks.ts';
import { isStopped, startedSpec, withoutStaleStop } from '../model/stopped.ts';
import type { ServiceSpec } from '../wire/gen/specs.ts';
import { failedPrecondition } from './refusals.ts';

/** @throws RpcError FailedPrecondition for a service that runs on every node */
export function specAfterScale(spec: ServiceSpec, count: number): ServiceSpec {
  const { mode, annotations } = spec;
  const replicas = BigInt(count);
  if (mode?.case === 'replicated') {
    return withoutStaleStop({ ...spec, mode: { ...mode, value: { replicas } } });
  }
  if (mode?.case === 'replicatedJob') {
    return { ...spec, mode: { ...mode, value: { ...mode.value, totalCompletions: replicas } } };
  }
  throw failedPrecondition(
    `cannot scale service ${annotations.name}: it is global, and runs one task on each node`,
  );
}

export function specAfterRestart(spec: ServiceSpec): ServiceSpec {
  const started = startedSpec(spec);
  if (started !== spec && !isJob(spec)) return started;
  return { ...started, task: { ...spec.task, forceUpdate: spec.task.forceUpdate + 1 } };
}

/** @throws RpcError FailedPrecondition for a job that is not stopped */
export function specAfterStart(spec: ServiceSpec): ServiceSpec {
  if (!isJob(spec) || isStopped(spec)) return startedSpec(spec);
  const { name } = spec.annotations;
  throw failedPrecondition(
    `cannot start service ${name}: it is a job; to run it again, run "skein service restart ${name}"`,
  );
}
