/** Keeps this process's code in memory. A host that runs short drops code long before it kills anything (OOM6). */
import { readFileSync } from 'node:fs';
import { loadFfi } from '../../../shared/host/ffi.ts';
import type { Log } from '../../log.ts';

/** Only the pages that the process uses. */
const MLOCK_ONFAULT = 1;
/** The executable and its libraries. Databases are mapped as shared. */
const CODE_MAPPING = /^(\w+)-(\w+) r-[x-]p .* \/.*$/gm;

export function lockCode(log: Pick<Log, 'debug'>): void {
  try {
    const { functions: libc } = loadFfi().dlopen(null, {
      mlock2: { arguments: ['u64', 'u64', 'u32'], return: 'i32' },
    });
    const maps = readFileSync('/proc/self/maps', 'utf8');
    for (const [mapping, from = '', to = ''] of maps.matchAll(CODE_MAPPING)) {
      const start = BigInt(`0x${from}`);
      if (libc.mlock2(start, BigInt(`0x${to}`) - start, MLOCK_ONFAULT) !== 0)
        throw new Error(`the kernel refuses ${mapping}`);
    }
  } catch (error) {
    // Usual without CAP_IPC_LOCK.
    log.debug({ error }, "cannot lock this process's code in memory");
  }
}
