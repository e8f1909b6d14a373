/** Bugs in the life of a volume, planted to show that the simulation finds them. */
import type { Bug } from '../../planted.ts';

export const LIFE_BUGS: Readonly<Record<string, Bug>> = {};
