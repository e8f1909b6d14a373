/** The rollback of a single migration would run the previous one again, and release what waits for it (CHG13). */
import { stackOf } from '../../stack/labels.ts';
import type { Service } from '../../wire/gen/objects.ts';
import { skeinCommand } from '../diagnosis/diagnosis.ts';
import { type Finding, warning } from './facts.ts';

export function* jobRollback(job: Service): Iterable<Finding> {
  const [{ name }, stack] = [job.spec.annotations, stackOf(job)];
  if (!stack) return;
  const text =
    `a rollback of job ${name} runs its previous version again, which may belong to another release. ` +
    `To undo a deploy without running a job, use "${skeinCommand('stack', 'rollback', stack)}"`;
  yield { ...warning('job-rollback', name, '', text), severity: 'refusal' };
}
