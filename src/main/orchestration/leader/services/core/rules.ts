/** The rules for a service's slots, derived from its current spec. */
import { constraintTest } from '../../../../../shared/model/placement/constraints.ts';
import { writesSharableData } from '../../../../../shared/model/data/data.ts';
import { dirtyTest } from '../../../../../shared/model/services/dirty.ts';
import { isStopped } from '../../../../../shared/model/stopped.ts';
import { durationMs, millisOf } from '../../../../../shared/model/time.ts';
import type { Node, Service } from '../../../../../shared/wire/gen/objects.ts';
import {
  TaskState,
  type UpdateConfig,
  UpdateConfigUpdateOrder,
  UpdateStatusUpdateState,
} from '../../../../../shared/wire/gen/types.ts';
import type { TaskRow } from '../../../../cluster/store/view.ts';
import {
  defaultMonitorMsOf,
  isMonitoredToEnd,
} from '../../../../../shared/model/services/monitor.ts';
import { updateConfigOf } from '../../../../../shared/model/services/routed-updates.ts';
import { isAbandoned } from '../../../../../shared/model/services/job-runs.ts';

const { UPDATING, PAUSED, ROLLBACK_STARTED, ROLLBACK_PAUSED } = UpdateStatusUpdateState;

export type Rules = {
  /** Whether each node is a slot; otherwise slots are numbered. */
  readonly isGlobal: boolean;
  /** Whether tasks run to completion, once per slot. */
  readonly isJob: boolean;
  /** Whether the user has stopped the service. A stopped global service has no slots. */
  readonly isStopped: boolean;
  /**
   * Whether a job may start no tasks: the user stopped it, or its deploy failed or was rolled back.
   */
  readonly isHalted: boolean;
  /** The desired state of a started task: RUNNING, or COMPLETE for a job. */
  readonly goal: TaskState;
  /** Whether the task matches the service's spec; `node` is the task's node. */
  readonly isFresh: (row: TaskRow, node: Node | undefined) => boolean;
  /** Whether the node meets the constraints. */
  readonly matches: (node: Node) => boolean;
  /** Whether a new task runs before the old one in its slot stops. */
  readonly startsFirst: boolean;
  /**
   * Whether new tasks write to data that other tasks can mount. Such tasks are created as READY,
   * and start only when the leader allows it.
   */
  readonly writesData: boolean;
  /** The monitor period of new tasks. */
  readonly monitorMs: number;
  /** When the last update began; Infinity between a spec change and the start of its update. */
  readonly updatedSinceMs: number;
  /** Whether the update was paused by failures. */
  readonly isPaused: boolean;
};

/** Whether the service or job is global: it has one slot per node. */
export const isGlobal = ({ spec: { mode } }: Service): boolean =>
  mode?.case === 'global' || mode?.case === 'globalJob';

export function rulesOf(service: Service): Rules {
  const { spec, updateStatus } = service;
  const config = configOf(service);
  const isJob = spec.mode?.case === 'replicatedJob' || spec.mode?.case === 'globalJob';
  return {
    isGlobal: isGlobal(service),
    isJob,
    isStopped: isStopped(spec),
    isHalted: isAbandoned(spec) || (isJob && isStopped(spec)),
    goal: isJob ? TaskState.COMPLETE : TaskState.RUNNING,
    isFresh: isJob ? ofThisRun(service) : asSpecified(service),
    matches: constraintTest(spec.task.placement?.constraints ?? []),
    startsFirst: config?.order === UpdateConfigUpdateOrder.START_FIRST,
    writesData: writesSharableData(spec.task),
    monitorMs: monitorMsOf(service),
    updatedSinceMs: updateStatus === undefined ? Infinity : millisOf(updateStatus.startedAt),
    isPaused: updateStatus?.state === PAUSED || updateStatus?.state === ROLLBACK_PAUSED,
  };
}

/** The config of the current or next update or rollback. */
export function configOf({ spec, updateStatus }: Service): UpdateConfig | undefined {
  const isRollback =
    updateStatus?.state === ROLLBACK_STARTED || updateStatus?.state === ROLLBACK_PAUSED;
  return updateConfigOf(spec, isRollback ? 'rollback' : 'update');
}

/**
 * The monitor period of new tasks. It is clamped to 0, because a stored rollback config may have a
 * negative value.
 */
export const monitorMsOf = (service: Service): number =>
  Math.max(0, durationMs(configOf(service)?.monitor, defaultMonitorMsOf(service.spec)));

/**
 * Whether a crash fails the update even after the monitor period (SVC96). This does not apply to a
 * rollback, which has no better version to return to.
 */
export const countsLateCrashes = ({ spec, updateStatus }: Service): boolean =>
  updateStatus?.state === UPDATING && isMonitoredToEnd(spec);

function asSpecified(service: Service): Rules['isFresh'] {
  const isDirty = dirtyTest(service);
  return (row, node) => !isDirty(row, node);
}

function ofThisRun({ jobStatus }: Service): Rules['isFresh'] {
  const iteration = jobStatus?.jobIteration.index ?? 0;
  return (row) => row.jobIteration === iteration;
}
