/** The labels and limits of rebalancing that managers and clients share. */
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { LABELS } from '../labels/table.ts';

/** A service label: `auto` lets the leader move the service's tasks, and `never` forbids every move. */
export const REBALANCE_LABEL = LABELS.rebalance.key;

export const REBALANCE_MODES = ['auto', 'never'] as const;

export const rebalanceModeOf = ({
  annotations,
}: ServiceSpec): (typeof REBALANCE_MODES)[number] | undefined =>
  REBALANCE_MODES.find((mode) => mode === annotations.labels[REBALANCE_LABEL]);

/** A label of the new task of a move: the ID of the task that it replaces. */
export const MOVED_FROM_LABEL = LABELS.movedFrom.key;

/** How the status message of a task starts after its move has failed. The cause follows. */
export const MOVE_FAILED = 'could not be moved: ';

/** The most moves in one plan. */
export const MOVES_MAX = 1000;
