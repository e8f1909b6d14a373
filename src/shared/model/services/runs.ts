/** One-off commands. A *run* is a job with one task, which a manager derives from another service. */
import type { Annotations } from '../../wire/gen/types.ts';

/** On a run: the name of that service. On a node's engine: `true` if it can start runs. */
export const RUN_LABEL = 'com.skein.run';
/** The run continues without a client. */
export const DETACHED_LABEL = 'com.skein.run.detached';
/** The run writes to volumes beside their other writers, because the user has asked for that. */
export const SHARES_VOLUMES_LABEL = 'com.skein.run.shares-volumes';

export const isRun = ({ labels }: Pick<Annotations, 'labels'>): boolean => RUN_LABEL in labels;
