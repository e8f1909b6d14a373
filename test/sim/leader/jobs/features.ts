/** The features whose jobs are simulated. A seed plays each of them in a world of its own. */
import type { NewJobScenario } from './scenario.ts';

export const FEATURES: Readonly<Record<string, NewJobScenario>> = {};
