/**
 * A Docker Engine reports exit code 0 as success even if the container was stopped: at a restart, or
 * because of a health check. A server without `restart` would then stay down (MNG12).
 */
import { hasDefaultRestart } from '../../../../shared/model/services/default-restart.ts';
import { supervisesPartly } from '../../../../shared/model/services/container-supervision.ts';
import { isUp } from '../../../../shared/model/tasks/task-condition.ts';
import { containerOf } from '../../../../shared/spec/edit.ts';
import { TaskState, type TaskStatus } from '../../../../shared/wire/gen/types.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';

/** An image's health check with default settings takes longer to fail. */
const TRUSTED_MS = 60_000;

const DOUBTED =
  'exited with code 0, but its Docker Engine may have stopped it; set restart: "no" if the service runs once';

type Times = { readonly registeredMs: number; readonly nowMs: number };

/** The status to store for a node's report. */
export function withDoubtedExit(
  view: View,
  row: TaskRow,
  status: TaskStatus,
  { registeredMs, nowMs }: Times,
): TaskStatus {
  if (status.state !== TaskState.COMPLETE || row.state > TaskState.RUNNING) return status;
  const [node, service] = [view.nodes.get(row.nodeId), view.services.get(row.serviceId)];
  if (!node || !service || !supervisesPartly(node) || !hasDefaultRestart(service.spec))
    return status;
  const [check = 'NONE'] = containerOf(service.spec).healthcheck?.test ?? [];
  const mayBeServer =
    isUp(row, undefined) && (check !== 'NONE' || nowMs - row.appliedAtMs > TRUSTED_MS);
  // An engine registers again after each restart.
  return mayBeServer || row.createdAtMs < registeredMs
    ? { ...status, state: TaskState.FAILED, err: DOUBTED }
    : status;
}
