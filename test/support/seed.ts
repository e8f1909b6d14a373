/** The seed of every random test. `npm test -- --seed N` sets it; `SKEIN_SEED` and `SEED` replay a single file. */
const { SKEIN_SEED, SEED, SKEIN_TEST_SEED } = process.env;

export const TEST_SEED: bigint = BigInt(SKEIN_SEED ?? SEED ?? SKEIN_TEST_SEED ?? 1);
