/** Test files that belong to the long stage as a whole. For part of a file, see `test/support/long.ts`. */
export const LONG_FILES: ReadonlySet<string> = new Set([
  // Load and random faults.
  'test/e2e/chaos-real.test.ts',
  'test/e2e/chaos.test.ts',
  'test/e2e/load.test.ts',
  'test/e2e/overload.test.ts',
]);

const VARIABLES = {
  SKEIN_TEST_ALL_LOADS: 'test/e2e/overload.test.ts',
  SKEIN_TEST_ALL_NETWORKS: 'test/e2e/host-networks.test.ts',
  SKEIN_TEST_ALL_UPGRADES: 'test/e2e/cluster-upgrade.test.ts',
};

/** Whether a variable asks for all of this file, even with `--ci`. */
export const isRequested = (path: string): boolean =>
  Object.entries(VARIABLES).some(
    ([name, file]) => process.env[name] === '1' && path.endsWith(file),
  );
