/** What a new spec does to a service's rollback target and update status (CTL9, CTL17, CTL18). */
import { deepEqual } from '../../kit/deep-equal.ts';
import type { Service } from '../../wire/gen/objects.ts';
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { UpdateStatusUpdateState, type Version } from '../../wire/gen/types.ts';
import { isJob } from '../checks/service-checks.ts';
import { replacesRunningTasks } from './dirty.ts';
import { specAfterFailure } from './restrictions.ts';
import { isStopped, startedSpec, stoppedSpec, withoutStaleStop } from '../stopped.ts';
import { withStall } from './update-stall.ts';

const { UPDATING, PAUSED } = UpdateStatusUpdateState;

/** Stopping and starting keep the rollback target, and a stopped spec never becomes one. */
export function updatedService(stored: Service, wanted: ServiceSpec, version: Version): Service {
  const spec = withoutStaleStop(wanted);
  if (!isStopped(stored.spec) && !isStopped(spec)) return withSpec(stored, spec, version);
  if (deepEqual(stoppedSpec(stored.spec), stoppedSpec(spec))) {
    return { ...stored, spec, specVersion: version, updateStatus: undefined };
  }
  const started = { ...stored, spec: startedSpec(stored.spec) };
  return { ...withSpec(started, startedSpec(spec), version), spec };
}

/** An automatic rollback drops the failed spec, apart from its restrictions (RLS150). */
export function withFailedUpdateUndone(stored: Service): Service {
  const { meta, previousSpec, previousSpecVersion } = stored;
  if (previousSpec === undefined) return stored;
  const spec = specAfterFailure(stored.spec, previousSpec);
  // Tasks of the previous version count as up to date, so another spec needs another version.
  const specVersion = spec === previousSpec ? previousSpecVersion : meta.version;
  return { ...stored, spec, specVersion, previousSpec: undefined, previousSpecVersion: undefined };
}

function withSpec(stored: Service, spec: ServiceSpec, version: Version): Service {
  const { previousSpec } = stored;
  const changed = { ...stored, spec, specVersion: version };
  if (
    previousSpec === undefined ||
    !hasUnfinishedUpdate(stored, previousSpec) ||
    replacesRunningTasks(stored.spec, spec)
  ) {
    const previous = { previousSpec: stored.spec, previousSpecVersion: stored.specVersion };
    return { ...changed, ...previous, updateStatus: undefined };
  }
  // This is still the same update, so a rollback still returns to the version before it.
  const isScaled = !deepEqual(stored.spec.mode, spec.mode);
  return {
    ...changed,
    previousSpec: isScaled ? { ...previousSpec, mode: spec.mode } : previousSpec,
    updateStatus: statusAfter(stored, spec),
  };
}

/**
 * An update has no status before the leader starts it, or after it was resumed with no task left to replace. In
 * both cases the current spec has not completed an update. A service without replicas has nothing to update.
 */
function hasUnfinishedUpdate({ spec, updateStatus }: Service, previousSpec: ServiceSpec): boolean {
  if (updateStatus !== undefined) {
    return updateStatus.state === UPDATING || updateStatus.state === PAUSED;
  }
  const isEmpty = spec.mode?.case === 'replicated' && spec.mode.value.replicas === 0n;
  return !isJob(spec) && !isEmpty && replacesRunningTasks(previousSpec, spec);
}

/** Without a status the leader starts the update again, which is how a paused update resumes. */
function statusAfter(
  { spec: before, updateStatus }: Service,
  spec: ServiceSpec,
): Service['updateStatus'] {
  if (updateStatus === undefined || !deepEqual(before.task, spec.task)) return undefined;
  // The change may resolve a stall. If it does not, the leader reports the stall again.
  if (updateStatus.state === UPDATING) return withStall(updateStatus, undefined);
  const isScaled = !deepEqual(before.mode, spec.mode);
  return isScaled && deepEqual({ ...before, mode: spec.mode }, spec) ? updateStatus : undefined;
}
