/** Whether a service of a failed update or release may return to its earlier spec: for the leader and the driver (RLS15, RLS37). */
import type { Task } from '../../wire/gen/objects.ts';
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { TaskState } from '../../wire/gen/types.ts';
import { hasComposeDefaults } from '../compose-defaults.ts';
import { hasStartedLate, taskCause, wasInterrupted } from '../tasks/task-cause.ts';
import { isDatabase } from './databases.ts';
import { declaresPort } from './declared-ports.ts';
import { rollsBackByDefault } from './routed-updates.ts';
import { successionOf } from './succession.ts';

export type ServiceChange = {
  /** Undefined for a new service. */
  readonly before: ServiceSpec | undefined;
  readonly spec: ServiceSpec;
  /** The tasks of `spec`. */
  readonly tasks: readonly Pick<Task, 'annotations' | 'status'>[];
  readonly hasFailed: boolean;
};

/**
 * - `database`: it runs a new image, which may have converted its files.
 * - `workers`: only workers have failed, and a changed server may have changed the data.
 */
export type ReasonToStay = 'database' | 'workers';

/** Only the successor of a task that listened has a succession. */
const isWorker = ({ before, spec, tasks }: ServiceChange): boolean =>
  !declaresPort(spec) &&
  (before === undefined ||
    tasks.every(({ annotations }) => !successionOf({ label: (key) => annotations.labels[key] })));

/** Its node has ended a task that was late or unhealthy, and so may have been recovering its data. */
const hasExited = ({ status }: Pick<Task, 'status'>): boolean =>
  (status.state === TaskState.FAILED || status.state === TaskState.COMPLETE) &&
  !(hasStartedLate(status) || taskCause(status) === 'unhealthy' || wasInterrupted(status));

const hasStarted = ({ status: { state } }: Pick<Task, 'status'>): boolean =>
  state >= TaskState.STARTING && state <= TaskState.FAILED;

const imageOf = ({ task: { runtime } }: ServiceSpec): string =>
  runtime?.case === 'container' ? runtime.value.image : '';

const runsNewDatabase = ({ before, spec, tasks, hasFailed }: ServiceChange): boolean =>
  before !== undefined &&
  imageOf(before) !== imageOf(spec) &&
  isDatabase(spec) &&
  (!hasFailed || (tasks.some(hasStarted) && !tasks.some(hasExited)));

/** A failure action that the user has chosen keeps its meaning. */
const hasDefaultAction = ({ spec }: Pick<ServiceChange, 'spec'>): boolean =>
  hasComposeDefaults(spec.annotations) && rollsBackByDefault(spec);

/** Whether a failing route of this service undoes nothing: the new code runs, and the old may fail on what a job has changed (RLS38). */
export const staysWithFailingRoute = (spec: ServiceSpec, hasRunJobs: boolean): boolean =>
  hasRunJobs && hasDefaultAction({ spec });

/**
 * Undefined if the service may go back.
 *
 * @param others the release's other changed or failed services, without jobs. `open` stands for one whose result
 * is not known yet. It may prove to be a server that works, so a failed worker waits for the verdict on the release.
 */
export function reasonToStay(
  change: ServiceChange,
  others: readonly (ServiceChange | 'open')[],
): ReasonToStay | undefined {
  const known = [change, ...others.filter((each) => each !== 'open')];
  const failed = known.filter(({ hasFailed }) => hasFailed);
  const hasServer =
    others.includes('open') || known.some((each) => !isWorker(each) && each.tasks.some(hasStarted));
  const areWorkers =
    failed.length > 0 && failed.every((each) => isWorker(each) && hasDefaultAction(each));
  if (hasServer && areWorkers) return 'workers';
  return runsNewDatabase(change) ? 'database' : undefined;
}
