/** Bugs that are planted in the leader's jobs to show that the checks find them. */
import type { Bug } from '../../planted.ts';

export const JOB_BUGS: Readonly<Record<string, Bug>> = {};
