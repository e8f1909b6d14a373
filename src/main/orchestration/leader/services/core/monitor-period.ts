/**
 * Decides when a running task has passed the monitor period. Time without a failure counts only
 * while the leader receives the node's reports.
 */
import { isDead } from '../../../../../shared/model/states.ts';
import { millisOf } from '../../../../../shared/model/time.ts';
import type { Node } from '../../../../../shared/wire/gen/objects.ts';
import { NodeStatusState } from '../../../../../shared/wire/gen/types.ts';
import type { TaskRow } from '../../../../cluster/store/view.ts';
import { lastReportMs } from './tasks.ts';

/** Time for a node to report its tasks after it registers. */
const REPORT_MS = 2000;

export type Watch = {
  readonly monitorMs: number;
  /** When this leader's term began. */
  readonly ledSinceMs: number;
  readonly nowMs: number;
};

/**
 * Whether a task may have failed unnoticed during an election: it has a monitor period, and its
 * last status report came before this leader's term.
 */
export const isUnconfirmed = (
  row: TaskRow,
  { monitorMs, ledSinceMs }: Omit<Watch, 'nowMs'>,
): boolean => monitorMs > 0 && lastReportMs(row) < ledSinceMs;

/**
 * The time by which this leader can assume that it has the node's task statuses: `REPORT_MS` after
 * the node reconnected.
 *
 * For a node that has not reconnected yet, this is `REPORT_MS` from now, so the caller checks again
 * then. For a dead node it is 0.
 */
export function reportedAtMs(
  node: Node | undefined,
  { ledSinceMs, nowMs }: Omit<Watch, 'monitorMs'>,
): number {
  if (node === undefined || isDead(node)) return 0;
  const isBack = node.status.state === NodeStatusState.READY;
  return (isBack ? Math.max(ledSinceMs, millisOf(node.meta.updatedAt)) : nowMs) + REPORT_MS;
}

/** When a running task will have passed the monitor period. @param row a running task */
export const monitorEndsAtMs = (row: TaskRow, node: Node | undefined, watch: Watch): number =>
  Math.max(
    lastReportMs(row) + watch.monitorMs,
    isUnconfirmed(row, watch) ? reportedAtMs(node, watch) : 0,
  );
