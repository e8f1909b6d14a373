/** A service's mode and counts in words, for the CLI and the console. */
import type { ServiceState } from '../../model/services/service-condition.ts';
import { isStopped } from '../../model/stopped.ts';
import type { Service } from '../../wire/gen/objects.ts';
import { UpdateStatusUpdateState } from '../../wire/gen/types.ts';
import type { ServiceRow } from '../lists.ts';

const MODE_WORDS = {
  replicated: 'replicated',
  global: 'global',
  replicatedJob: 'replicated-job',
  globalJob: 'global-job',
} as const;

export const modeWord = ({ spec }: Service): string =>
  spec.mode === undefined ? '' : MODE_WORDS[spec.mode.case];

/** A manager without conditions has only counts, which do not show that a service serves. */
export function stateOf({ condition, status, lastRun }: ServiceRow): ServiceState {
  if (condition !== undefined) return condition.state;
  if (status === undefined || status.runningTasks > 0) return 'unknown';
  if (lastRun === undefined) return status.desiredTasks === 0 ? 'idle' : 'unknown';
  return lastRun.result === 'succeeded' || lastRun.result === 'never-run' ? 'idle' : 'unknown';
}

export function replicasText(row: ServiceRow): string {
  if (isStopped(row.service.spec)) return `${countText(row)} (stopped)`;
  const notes = [updateText(row), row.waits ?? ''].filter((note) => note !== '');
  return notes.length === 0 ? countText(row) : `${countText(row)} (${notes.join('; ')})`;
}

function updateText({ service, status, haltedUpdate }: ServiceRow): string {
  if (haltedUpdate === undefined) return '';
  const { ROLLBACK_STARTED, ROLLBACK_PAUSED } = UpdateStatusUpdateState;
  const state = service.updateStatus?.state;
  const isRollback = state === ROLLBACK_STARTED || state === ROLLBACK_PAUSED;
  const halt = haltedUpdate.diagnosis.code === 'update-paused' ? 'paused' : 'stalled';
  const count = `${haltedUpdate.upToDate}/${status?.desiredTasks ?? '?'}`;
  return isRollback ? `rollback ${halt}, ${count} rolled back` : `update ${halt}, ${count} new`;
}

function countText({ service, status }: ServiceRow): string {
  if (status === undefined) return '?';
  const { runningTasks: running, desiredTasks: desired, completedTasks: completed } = status;
  const { mode } = service.spec;
  if (mode?.case === 'replicatedJob') {
    return `${running}/${desired} (${completed}/${mode.value.totalCompletions} completed)`;
  }
  if (mode?.case === 'globalJob') {
    return `${running}/${desired} (${completed}/${desired + completed} completed)`;
  }
  const done = completed === 0 ? '' : ` (${completed}/${desired} completed)`;
  return `${running}/${desired}${done}`;
}
