/** The tests of `npm test -- client`: what runs on a user's own machine, which may be a Mac. */

const CLIENT: readonly string[] = [
  'src/main/cli/',
  'src/main/cluster/ssh/',
  'src/main/commands/',
  'src/main/workloads/exec/client/',
  'src/shared/client/',
  'src/shared/stack/',
];

/** These start a node, or run code that is meant for a server. */
const NEEDS_LINUX: readonly string[] = [
  'src/main/cli/doctor/checks.test.ts',
  'src/main/cli/hosts/retire.integration.test.ts',
  'src/main/cli/setup/facts.integration.test.ts',
  'src/main/cli/setup/redirect.integration.test.ts',
  'src/main/cli/setup/requirements.integration.test.ts',
  'src/main/cli/takeover/',
  'src/main/cli/up/',
  'src/main/cluster/ssh/authorized-key.integration.test.ts',
  'src/main/cluster/ssh/script.integration.test.ts',
  'src/main/commands/registry/registry.integration.test.ts',
  'src/main/commands/stack/dangers.integration.test.ts',
  'src/main/commands/stack/output.integration.test.ts',
  'src/main/commands/stack/phases.integration.test.ts',
  'src/main/commands/stack/releases.integration.test.ts',
];

const isIn = (paths: readonly string[], file: string): boolean =>
  paths.some((path) => file.startsWith(path));

export const isClientTest = (file: string): boolean =>
  isIn(CLIENT, file) && !isIn(NEEDS_LINUX, file);
