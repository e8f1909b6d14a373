/** The size of the kernel's connection tracking table. When it is full, the kernel drops new connections. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import type { ConnectionTable } from '../wire/gen/usage.ts';

/** An entry takes about 320 bytes, so a full table takes 4% of the memory. */
const MEMORY_BYTES_PER_ENTRY = 8192;
const ENTRIES_MAX = 1 << 20;

const fileOf = (proc: string, name: string): string =>
  `${proc}/sys/net/netfilter/nf_conntrack_${name}`;

const read = (proc: string, name: string): number =>
  Number(readFileSync(fileOf(proc, name), 'utf8'));

/** Undefined while the kernel tracks no connections. */
export function readConnectionTable(proc = '/proc'): ConnectionTable | undefined {
  if (!existsSync(fileOf(proc, 'max'))) return undefined;
  return { entries: read(proc, 'count'), entriesMax: read(proc, 'max') };
}

/** Never lowers a value. Returns false if there is no table yet. */
export function growConnectionTable(memoryBytes: number, proc: string): boolean {
  if (readConnectionTable(proc) === undefined) return false;
  const wanted = Math.min(Math.floor(memoryBytes / MEMORY_BYTES_PER_ENTRY), ENTRIES_MAX);
  for (const name of ['max', 'buckets']) {
    const value = read(proc, name);
    // 0 means no limit.
    if (value > 0 && value < wanted) writeFileSync(fileOf(proc, name), String(wanted));
  }
  return true;
}
