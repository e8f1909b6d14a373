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
 * Whether a task in its monitor period was last reported before this leader's term, so that it may
 * have failed since.
 */
export const isUnconfirmed = (
  row: TaskRow,
  { monitorMs, ledSinceMs }: Omit<Watch, 'nowMs'>,
): boolean => monitorMs > 0 && lastReportMs(row) < ledSinceMs;

/**
 * When a node will have reported its tasks to this leader or, if it has not reconnected, when to
 * check again.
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
