/**
 * How a service reports a stalled update. The update keeps its state, because it continues as soon as it can; the
 * reason is appended to the status message, where every client shows it.
 */
import { type UpdateStatus, UpdateStatusUpdateState } from '../../wire/gen/types.ts';

const MARKER = '; stalled: ';

const { UPDATING, ROLLBACK_STARTED } = UpdateStatusUpdateState;

/** Why the update or rollback is stalled; undefined if it is not. */
export function stallOf(status: UpdateStatus | undefined): string | undefined {
  if (status?.state !== UPDATING && status?.state !== ROLLBACK_STARTED) return undefined;
  const at = status.message.indexOf(MARKER);
  return at === -1 ? undefined : status.message.slice(at + MARKER.length);
}

/** The status with this reason in place of any earlier one; undefined removes the reason. */
export function withStall(status: UpdateStatus, reason: string | undefined): UpdateStatus {
  const [plain = ''] = status.message.split(MARKER);
  return { ...status, message: reason === undefined ? plain : `${plain}${MARKER}${reason}` };
}
