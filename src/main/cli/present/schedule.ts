/** What a job with a schedule tells of its runs. */
import { neverRuns, scheduleOf } from '../../../shared/model/services/schedule.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';
import { scheduleProblem, timesOf } from '../../../shared/spec/cron.ts';

/** Lines, each with its end: when it runs next, and which runs were skipped, missed or have failed. */
export function scheduleText({ spec, updateStatus }: Service, nowMs: number): string {
  const text = scheduleOf(spec);
  if (text === undefined || scheduleProblem(spec) !== undefined) return '';
  const { name } = spec.annotations;
  const nextMs = neverRuns(spec) ? undefined : timesOf(text)(nowMs);
  const next = nextMs === undefined ? 'never' : new Date(nextMs).toISOString();
  const notes = (updateStatus?.message ?? '').split('\n').filter((note) => note !== '');
  return [`next run ${next}`, ...notes].map((line) => `${name}: ${line}\n`).join('');
}
