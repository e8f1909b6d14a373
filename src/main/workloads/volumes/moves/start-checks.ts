/** What a record's start checks say: whether the volume's tasks could start on another node (VMOV20). */
import { hash } from 'node:crypto';
import { hostPathOf } from '../../../../shared/model/data/data.ts';
import { isRun } from '../../../../shared/model/services/runs.ts';
import {
  checkCause,
  checkText,
  isFailoverReady,
} from '../../../../shared/model/data/volume-failover.ts';
import { completeCopiesOf } from '../../../../shared/model/data/volume-moves.ts';
import { Task } from '../../../../shared/wire/gen/objects.ts';
import {
  type StartCheck,
  StartCheckState,
  VolumeFailure,
  type VolumeRecord,
} from '../../../../shared/wire/gen/volume_records.ts';
import type { View } from '../../../cluster/store/view.ts';
import { type BoundSlot, groupOf, slotsOfAll, type Volume } from './groups.ts';
import { isVolumeLost } from './wishes.ts';

const { PASSED, FAILED } = StartCheckState;

/** One task of each service. */
export const samplesOf = (slots: readonly BoundSlot[]): readonly Task[] =>
  Array.from(
    new Map(slots.map((each) => [each.service.id, each])).values(),
    ({ service: { id, spec }, slot }) =>
      Task.create({ serviceId: id, serviceAnnotations: spec.annotations, spec: spec.task, slot }),
  );

/** Of all services of the volume's group, running or not. A one-off command does not start again. */
export const tasksToCheck = (view: View, volume: Volume): readonly Task[] =>
  samplesOf(
    slotsOfAll(view, groupOf(view, volume)).filter(
      ({ service }) => !isRun(service.spec.annotations),
    ),
  );

/** Of what a node checks. A forced update may bring another image under the same tag. */
export function digestOf(tasks: readonly Task[]): string {
  const needs = tasks.map(({ spec: { runtime, forceUpdate } }) => {
    const { image = '', mounts = [] } = runtime?.case === 'container' ? runtime.value : {};
    const paths = mounts.flatMap((mount) =>
      mount.bindOptions?.createmountpoint === true ? [] : (hostPathOf(mount) ?? []),
    );
    return JSON.stringify([image, String(forceUpdate), paths]);
  });
  return hash('sha256', needs.toSorted().join('\n')).slice(0, 16);
}

/** Without the checks that were made for an earlier version of the services. */
export function currentChecks(view: View, volume: Volume): readonly StartCheck[] {
  const { startChecks } = volume.value;
  if (startChecks.length === 0) return [];
  const digest = digestOf(tasksToCheck(view, volume));
  return startChecks.filter((check) => check.digest === digest);
}

export const hasPassedCheck = (view: View, volume: Volume): boolean =>
  currentChecks(view, volume).some(({ state }) => state === PASSED);

export const checkOn = (checks: readonly StartCheck[], nodeId = ''): StartCheck | undefined =>
  checks.find(({ place }) => place?.nodeId === nodeId);

/** Completes "node NAME ...", unless the check has passed. */
export function whyNotPassed(check: StartCheck | undefined): string | undefined {
  if (check === undefined) return 'has not been checked for the tasks';
  return check.state === PASSED ? undefined : checkCause(check);
}

function whyNotShownReady(view: View, volume: Volume): string | undefined {
  const { value: record } = volume;
  // After an update of a service, the leader takes a moment to store the obstacle.
  if (!hasPassedCheck(view, volume))
    return 'no standby has been checked for the current version of its services';
  if (isVolumeLost(view, record)) return undefined;
  // A node that has passed is of no use if the standbys have failed because their copies are gone.
  const checks = completeCopiesOf(record).map(({ place }) =>
    checkOn(record.startChecks, place?.nodeId),
  );
  const [first] = checks;
  return first && checks.every((check) => check?.state === FAILED) ? checkText(first) : undefined;
}

/** The record for clients. */
export function withCurrentReadiness(view: View, volume: Volume): VolumeRecord {
  const { value: record } = volume;
  // Earlier versions stored no checks.
  if (!isFailoverReady(record) || record.startChecks.length === 0) return record;
  const error = whyNotShownReady(view, volume);
  return error ? { ...record, failoverObstacle: VolumeFailure.create({ error }) } : record;
}
