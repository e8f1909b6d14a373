/** Services of Compose files that have no `restart` key. Most are servers, and some run once (MNG10). */
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { RestartPolicyRestartCondition } from '../../wire/gen/types.ts';
import { LABELS } from '../labels/table.ts';
import { isUnchecked } from './monitor.ts';

/** The condition `on-failure` is a default, so the user has not said that the program may finish. */
export const RESTART_DEFAULT_LABEL = LABELS.restartDefault.key;

export const hasDefaultRestart = ({ annotations, task }: ServiceSpec): boolean =>
  RESTART_DEFAULT_LABEL in annotations.labels &&
  task.restart?.condition === RestartPolicyRestartCondition.ON_FAILURE;

/** Whether nothing in its file shows that the service is a server. */
export const mayRunOnce = (spec: ServiceSpec): boolean =>
  hasDefaultRestart(spec) && isUnchecked(spec);

/** The label's value for such a service. Version 0.8 stored `true`, and restarted it after its deploy. */
export const TRIED_ONCE = 'once';

/** Whether a task's own failure is final (MNG200). Takes a service's annotations, or a task's copy of them. */
export const isTriedOnce = ({ labels }: ServiceSpec['annotations']): boolean =>
  labels[RESTART_DEFAULT_LABEL] === TRIED_ONCE;

/** Marks the task with that failure. */
export const FINAL_FAILURE_LABEL = LABELS.finalFailure.key;

/** Marks a task of such a service that was seen to listen on a port. The service is then a server. */
export const LISTENED_LABEL = LABELS.listened.key;

/**
 * A task without `restart` that exits with 0 after this long was probably a server (MNG15). A service that runs once has
 * a health check only by inheritance.
 */
export const serverRunMs = (hasHealthCheck: boolean): number =>
  hasHealthCheck ? 60_000 : 1_800_000;

export const NOT_RESTARTED =
  'exited with code 0, which is final for a service without "restart"; set "restart: always" if it is a server';
