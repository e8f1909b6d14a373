/** What a rollout waits for while nothing is wrong, with the setting that decides how long (RLS140). */
import { hasComposeDefaults } from '../../model/compose-defaults.ts';
import { declaresPort } from '../../model/services/declared-ports.ts';
import { checkTimeoutMsOf, HEALTH_DEFAULTS, hasHealthCheck } from '../../model/readiness.ts';
import { fitsTrial, isOnTrial, TRIAL_LABEL } from '../../model/services/succession.ts';
import { durationMs, durationOf, durationText } from '../../model/time.ts';
import type { Task } from '../../wire/gen/objects.ts';
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { TaskState } from '../../wire/gen/types.ts';
import { slotName } from '../task-order.ts';

/** A task that waits for a port says so in its error. Only its node knows whether an image has a check. */
function ofStart(spec: ServiceSpec, task: Task): string {
  const { runtime } = spec.task;
  const check = runtime?.case === 'container' ? runtime.value.healthcheck : undefined;
  if (check?.test[0] === 'NONE') return `${slotName(task)} is starting`;
  if (!hasHealthCheck(spec))
    return `${slotName(task)} is starting, or waits for a health check of its image`;
  const ownMs = durationMs(check?.interval);
  const intervalMs = ownMs || HEALTH_DEFAULTS.intervalMs;
  const interval = `${ownMs === 0 ? 'default ' : ''}interval is ${durationText(durationOf(intervalMs))}`;
  const isTrial =
    isOnTrial(task.annotations.labels[TRIAL_LABEL]) &&
    fitsTrial(intervalMs, checkTimeoutMsOf(spec.annotations.labels));
  const trial = isTrial ? '; the first new task of an update gets no early check' : '';
  // An early check passes as soon as the server is ready, whatever the interval.
  const isEarly = !isTrial && hasComposeDefaults(spec.annotations) && declaresPort(spec);
  const setting = isEarly ? '' : ' (healthcheck.interval)';
  return `${slotName(task)} waits for its health check, whose ${interval}${setting}${trial}`;
}

/** @param live the tasks of the newest spec that run, or are about to */
export function awaitedTask(spec: ServiceSpec, live: readonly Task[]): string | undefined {
  const inState = (state: TaskState) => live.find(({ status }) => status.state === state);
  const [starting, preparing] = [inState(TaskState.STARTING), inState(TaskState.PREPARING)];
  if (starting !== undefined) return ofStart(spec, starting);
  return (
    preparing &&
    `${slotName(preparing)} waits for its node to get the image and create the container`
  );
}

/** The Compose key that a text of this module names, if a smaller value would shorten the wait. */
export const awaitedSetting = (text: string): string | undefined =>
  /\(((?:healthcheck|update_config)\.\w+)\)/.exec(text)?.[1];

/** The pauses of an update whose new tasks all run. */
export function awaitedPause({ update }: ServiceSpec, isLast: boolean): string {
  const { delay, monitor } = update ?? {};
  if (!isLast && delay !== undefined && durationMs(delay) > 0)
    return `the update pauses for ${durationText(delay)} between tasks (update_config.delay)`;
  return monitor !== undefined && durationMs(monitor) > 0
    ? `the update watches its new tasks for ${durationText(monitor)} (update_config.monitor)`
    : 'the update watches its new tasks for crashes';
}
