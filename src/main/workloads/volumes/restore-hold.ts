/**
 * Why a restore lets no task of a service start: its stack is halted (BAK41), waits for `after_restore` (BAK46), or
 * came with a restored cluster (BAK140).
 */
import { isJob } from '../../../shared/model/checks/service-checks.ts';
import { withDependencies } from '../../../shared/model/depends-on.ts';
import { isDirty } from '../../../shared/model/services/dirty.ts';
import { isRun } from '../../../shared/model/services/runs.ts';
import { CAUSE_WORDS } from '../../../shared/model/tasks/task-cause.ts';
import { stackOf } from '../../../shared/stack/labels.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';
import type { TaskRow, View } from '../../cluster/store/view.ts';
import { hookServiceOf } from './backup-hooks.ts';
import { awaitsAfterRestore, backupStateOf } from './backup-state.ts';
import { hasHold, isRestoredVersion, isSpecHeld, isSurvivorOf } from './backups/held-services.ts';
import type { Volume } from './moves/groups.ts';
import { haltingVolumeOf, owningStackOf, restoredVolumes } from './moves/stack-halt.ts';
import { settingsOf, volumeRecords } from './stored.ts';
import type { StackLockHolder } from '../../../shared/wire/gen/releases.ts';
import { isRestore } from '../../../shared/model/backups/volume-rewinds.ts';
import { isStuck } from './moves/begin.ts';
import { isVolumeLost } from './moves/wishes.ts';
import { liveLock } from '../releases/locks.ts';
import { millisOf, secondText } from '../../../shared/model/time.ts';
import { failedPrecondition } from '../../../shared/rpc/refusals.ts';
import { VolumeRecordState } from '../../../shared/wire/gen/volume_records.ts';

type Hook = {
  readonly volume: Volume;
  readonly service: Service;
  /** Its service, and all that this depends on. */
  readonly needed: ReadonlySet<Service>;
};

/** Whether the volume has restored data that its command has yet to load. */
function isUnloaded(view: View, volume: Volume): boolean {
  const { rewinds, operation } = volume.value;
  // A restore by an older version has left no rewind, and its stack has been running since.
  if (rewinds.length === 0 || !awaitsAfterRestore(view, volume)) return false;
  const { hookOperationId, hookFailure } = backupStateOf(view, volume.id) ?? {};
  // During the download the volume has its earlier data, whose command may have failed.
  return operation?.id !== hookOperationId || hookFailure !== undefined;
}

function openHooksOf(view: View, stack: string): readonly Hook[] {
  return restoredVolumes(view)
    .filter((volume) => isUnloaded(view, volume))
    .flatMap((volume) => {
      const backup = settingsOf(view, volume.value)?.backup;
      const name = backup && hookServiceOf(view, volume, backup).service;
      const all = [...view.services.all()];
      const service = all.find(({ spec }) => spec.annotations.name === name);
      // A volume that a restore has created has no stack until a task is placed.
      if (
        service === undefined ||
        (owningStackOf(view, volume.value) || (stackOf(service) ?? '')) !== stack
      )
        return [];
      return { volume, service, needed: withDependencies([service], all) };
    });
}

function awaitedHookOf(view: View, own: Service): Hook | undefined {
  const stack = stackOf(own) ?? '';
  // A user may need a one-off command to repair the data.
  if (stack === '' || isRun(own.spec.annotations)) return undefined;
  const hooks = openHooksOf(view, stack);
  // A service with a command of its own also waits for those of its dependencies.
  const due = hooks.filter(({ service, needed }) =>
    hooks.every((other) => other.service === service || !needed.has(other.service)),
  );
  const isNeeded = due.some(({ needed }) => needed.values().some(({ id }) => id === own.id));
  return isNeeded ? undefined : due[0];
}

export const isHeldByRestore = (view: View, service: Service): boolean =>
  (haltingVolumeOf(view, service) ?? awaitedHookOf(view, service)) !== undefined ||
  hasHold(view, service.id);

/** The error of a task that a restored cluster does not start; undefined if it may. An `after_restore` command needs its service. */
export function resumeWaitText(view: View, service: Service, row: TaskRow): string | undefined {
  if (!hasHold(view, service.id) || isSurvivorOf(view, service.id, row.nodeId)) return undefined;
  const isReplaced =
    isRestoredVersion(view, service.id, row.specVersion) &&
    isDirty(service, row, view.nodes.get(row.nodeId));
  if (!isSpecHeld(view, service) && !isReplaced) return undefined;
  const hooks = openHooksOf(view, stackOf(service) ?? '');
  if (hooks.some(({ needed }) => needed.values().some(({ id }) => id === service.id)))
    return undefined;
  const verb = isJob(service.spec) ? 'restart' : 'start';
  return (
    `${CAUSE_WORDS.resume}, because this cluster was restored from a backup and the original may still run. ` +
    `To start only this service, run "skein service ${verb} ${service.spec.annotations.name}"`
  );
}

/** The error of a task that waits for an `after_restore` command; undefined if the service's tasks do not. */
export function hookWaitText(view: View, service: Service): string | undefined {
  const hook = awaitedHookOf(view, service);
  if (hook === undefined) return undefined;
  const { name } = hook.volume.value;
  const command = `${CAUSE_WORDS.hook}${hook.service.spec.annotations.name}`;
  const error = backupStateOf(view, hook.volume.id)?.hookError;
  const again = `skein backup after-restore ${name}`;
  return error
    ? `${CAUSE_WORDS.volume}${name}: ${command}${CAUSE_WORDS.hookFailed}${error}. Run it again with "${again}", or add --skip to start without it`
    : `${CAUSE_WORDS.volume}${name}, which is being restored: ${command} must succeed first. To start without it: ${again} --skip`;
}

/** The other direction of BAK63. A deploy cannot change data that is lost or not there yet, and may be waiting for it (BAK92). */
export function refuseDuringDeploy(
  view: View,
  { value }: Volume,
  verb: string,
  nowMs: number,
): void {
  const stack = owningStackOf(view, value);
  const holder = liveLock(view, stack, nowMs)?.holder;
  if (holder === undefined || value.state !== VolumeRecordState.BOUND || isVolumeLost(view, value))
    return;
  throw failedPrecondition(
    `cannot ${verb} volume ${value.name}: the ${holder.action} of stack ${stack} that ${holder.author || 'another client'} ` +
      `started at ${secondText(millisOf(holder.since))} is still running. Wait for it or interrupt it, and run the command again`,
  );
}

/** A restore holds the stack's lock unless it is stuck: a migration would change data that is about to be replaced (BAK63). */
export function restoreHolding(view: View, stack: string): StackLockHolder | undefined {
  const since = volumeRecords
    .all(view)
    .map(({ value }) => value)
    .filter((record) => isRestore(record.operation) && !isStuck(view, record))
    .find((record) => owningStackOf(view, record) === stack)?.operation?.startedAt;
  return since && { author: '', action: 'restore', since };
}
