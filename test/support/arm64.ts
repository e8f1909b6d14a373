/** Runs an arm64 program on this host with qemu-user. The kernel needs no binfmt_misc entry. */
import { join } from 'node:path';
import { TEST_CACHE } from '../../src/workers/tasks/executors/docker/testing/engine-versions.ts';

export const ARM64_DIRECTORY: string = join(TEST_CACHE, 'qemu-arm64');

/** The words before the program. */
export const EMULATOR: readonly [string, ...string[]] = [
  join(ARM64_DIRECTORY, 'qemu-aarch64'),
  '-L',
  join(ARM64_DIRECTORY, 'root'),
];
