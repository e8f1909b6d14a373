/** A job's run in progress that a restart or a removal ends (CHG34). */
import { isJob } from '../../model/checks/service-checks.ts';
import type { Service } from '../../wire/gen/objects.ts';
import { type Facts, type Finding, warning } from './facts.ts';

export function* runEnded(facts: Facts, job: Service): Iterable<Finding> {
  if (!isJob(job.spec) || facts.nodeIdsOf(job).length === 0) return;
  const { name } = job.spec.annotations;
  const text = `job ${name} is running, and this ends its run before it has finished`;
  yield { ...warning('run-ended', name, '', text), dangerous: false };
}
