/** V8's collector, set for a process that has to answer at all times: it stops more often, and never for long. */
import { setFlagsFromString } from 'node:v8';
import { freeHeadersEarly } from '../rpc/header-strings.ts';

/** Flags come and go with V8's versions: these are measured on this one, which reads them at each collection. */
export const TUNED_FOR = '14.6.';

export const COLLECTOR_FLAGS: readonly string[] = [
  // Else, once buffers have grown by 64 MB, each further one marks the heap for 5 ms: all of it in one turn.
  '--external-memory-accounted-in-global-limit',
  // Objects are moved while the thread stands still.
  '--compaction-max-evacuated-bytes-mb=1',
  // So are empty pages given back: fewer gather than in a heap that may grow fourfold.
  '--heap-growing-percent=100',
  // The first streams live long. V8 would learn that all do, and keep each call until a full collection.
  '--no-allocation-site-pretenuring',
];

/** Code that was cached under other flags is compiled anew: so this is for when all is loaded. */
export function tuneCollector(): void {
  if (!process.versions.v8.startsWith(TUNED_FOR)) return;
  for (const flag of COLLECTOR_FLAGS) setFlagsFromString(flag);
  freeHeadersEarly();
}
