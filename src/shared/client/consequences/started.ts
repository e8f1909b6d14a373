/** A stopped service that a change starts along the way (CHG9). */
import { isJob } from '../../model/checks/service-checks.ts';
import { scheduleOf } from '../../model/services/schedule.ts';
import { isStopped } from '../../model/stopped.ts';
import { type Finding, taskCount, warning } from './facts.ts';
import type { Update } from './update.ts';

export function* started({ deploy, before, after: { name, spec } }: Update): Iterable<Finding> {
  if (before === undefined || !isStopped(before.spec) || taskCount(spec) === 0) return;
  // A migration that was stopped has to run again before its release can start.
  if (isJob(spec) && scheduleOf(spec) === undefined) return;
  yield startedWarning(name, 'is stopped', deploy !== undefined && !deploy.rollback);
}

export function startedWarning(
  name: string,
  state: 'is stopped' | 'was scaled to 0',
  isDeploy: boolean,
): Finding {
  const fix = isDeploy
    ? '. To keep it stopped, name the other services with "skein stack deploy --service"'
    : '';
  return warning('started', name, '', `service ${name} ${state}, and this starts it${fix}`);
}
