/** fast-check with the seed of the test run. */
import * as fc from 'fast-check';
import { TEST_SEED } from './seed.ts';

fc.configureGlobal({ seed: Number(TEST_SEED) });

export { fc };
