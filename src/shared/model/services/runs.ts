/** One-off commands. A *run* is a job with one task, which a manager derives from another service. */
import type { Annotations } from '../../wire/gen/types.ts';
import { LABELS } from '../labels/table.ts';

/** On a run: the name of that service. */
export const RUN_LABEL = LABELS.run.key;
/** The run continues without a client. */
export const DETACHED_LABEL = LABELS.runDetached.key;
/** The run writes to volumes beside their other writers, because the user has asked for that. */
export const SHARES_VOLUMES_LABEL = LABELS.runSharesVolumes.key;

export const isRun = ({ labels }: Pick<Annotations, 'labels'>): boolean => RUN_LABEL in labels;
