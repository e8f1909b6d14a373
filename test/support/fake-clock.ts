/** Shifts the wall clock of chosen processes with libfaketime. The machine's clock never changes. */
import { globSync } from 'node:fs';

/** The variables that load the library. Add `FAKETIME` or `FAKETIME_TIMESTAMP_FILE`. Timers keep their real length. */
export const FAKE_CLOCK: readonly string[] = [
  // The loader expands $LIB. The `faketime` command fails if an ended process with its PID has left a semaphore.
  'LD_PRELOAD=/usr/$LIB/faketime/libfaketimeMT.so.1',
  'DONT_FAKE_MONOTONIC=1',
  'FAKETIME_FORCE_MONOTONIC_FIX=0',
  'FAKETIME_DISABLE_SHM=1',
];

export const whyNoFakeClock = (): string | undefined =>
  globSync('/usr/lib/*/faketime/libfaketimeMT.so.1').length > 0
    ? undefined
    : 'needs libfaketime: run "npm test -- install"';
