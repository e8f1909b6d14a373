/** V8's collector, set for a process that has to answer at all times: it stops more often, and never for long. */
import { getHeapStatistics, setFlagsFromString } from 'node:v8';

/** Flags come and go with V8's versions: these are measured on this one, which reads them at each collection. */
export const TUNED_FOR = '14.6.';

export const COLLECTOR_FLAGS: readonly string[] = [
  // Else, once buffers have grown by 64 MB, each further one marks the heap for 5 ms: all of it in one turn.
  '--external-memory-accounted-in-global-limit',
  // Objects are moved while the thread stands still, for some 6 ms a megabyte.
  '--compaction-max-evacuated-bytes-mb=1',
  // So are the dead headers of HTTP/2 freed: fewer gather than in a heap that may grow fourfold.
  '--heap-growing-percent=150',
];

/** A heap that has been this large grows by a smaller part, so that no more garbage gathers than before. */
const LARGE = { bytes: 180 * 2 ** 20, flag: '--heap-growing-percent=35', lookMs: 2000 } as const;

/** Code that was cached under other flags is compiled anew: so this is for when all is loaded. */
export function tuneCollector(): void {
  if (!process.versions.v8.startsWith(TUNED_FOR)) return;
  for (const flag of COLLECTOR_FLAGS) setFlagsFromString(flag);
  const looking = setInterval(() => {
    if (getHeapStatistics().used_heap_size < LARGE.bytes) return;
    clearInterval(looking);
    setFlagsFromString(LARGE.flag);
  }, LARGE.lookMs).unref();
}
