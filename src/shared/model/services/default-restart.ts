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

/** Whether nothing shows that the service is a server, so that a failure during its own deploy is final (MNG200). */
export const isTriedOnce = (spec: ServiceSpec): boolean =>
  hasDefaultRestart(spec) && isUnchecked(spec);

/** Marks the task with that failure. */
export const FAILED_IN_DEPLOY_LABEL = LABELS.failedInDeploy.key;

/**
 * A task without `restart` that exits with 0 after this long was probably a server (MNG15). A service that runs once has
 * a health check only by inheritance.
 */
export const serverRunMs = (hasHealthCheck: boolean): number =>
  hasHealthCheck ? 60_000 : 1_800_000;

export const NOT_RESTARTED =
  'exited with code 0, which is final for a service without "restart"; set "restart: always" if it is a server';
