/**
 * Samples a node's memory, file descriptors, threads and disk use, each with the rule by which its
 * growth is judged.
 */
import { lstatSync, readdirSync } from 'node:fs';
import { join, relative } from 'node:path';
import { LOG_STORE } from '../../src/shared/model/monitoring/log-store.ts';
import { bytesOf, ProcessStat } from '../support/process-stat.ts';
import type { Rule } from './verdict.ts';

const MIB = 1 << 20;

export type Reading = Rule & {
  readonly name: string;
  readonly unit: 'MB' | 'MiB' | '';
  readonly value: number;
};

/** The parts of the state directory that grow, with their bounds in MiB from docs/reference/ports-and-files.md. */
const BOUNDS: Readonly<Record<string, number>> = {
  'raft/log.mdb': 64,
  'raft/events': 128,
  'worker/logs': LOG_STORE.bytesDefault / MIB,
  'worker/usage': 25,
};

/** The series for the rest of the state directory, which has no bound and must stop growing. */
const OTHER_FILES = 'other files';

export function readProcess(pid: number): Reading[] {
  const stat = new ProcessStat(pid);
  const megabytes = (field: string): number => bytesOf(stat.pids, 'smaps_rollup', field) / 1e6;
  return [
    { name: 'PSS', unit: 'MB', value: megabytes('Pss'), tolerance: 4 },
    // Excludes file-backed pages, which the kernel reclaims when it needs memory.
    { name: 'anonymous', unit: 'MB', value: megabytes('Pss_Anon'), tolerance: 4 },
    { name: 'fds', unit: '', value: stat.descriptors(), tolerance: 4 },
    { name: 'threads', unit: '', value: stat.list('task').length, tolerance: 1 },
  ];
}

/** The node deletes files meanwhile, so a path that is gone is left out. */
function filesBelow(path: string): { path: string; bytes: number }[] {
  const stat = lstatSync(path, { throwIfNoEntry: false });
  if (stat === undefined) return [];
  if (!stat.isDirectory()) return [{ path, bytes: stat.size }];
  return readdirSync(path).flatMap((name) => filesBelow(join(path, name)));
}

/**
 * Measures the size of each part of the state directory, and counts the files outside the parts
 * that have a bound.
 */
export function readDirectory(directory: string): Reading[] {
  const sizes = new Map<string, number>();
  let others = 0;
  for (const { path, bytes } of filesBelow(directory)) {
    const inside = `${relative(directory, path)}/`;
    const part = Object.keys(BOUNDS).find((each) => inside.startsWith(`${each}/`)) ?? OTHER_FILES;
    sizes.set(part, (sizes.get(part) ?? 0) + bytes / MIB);
    if (part === OTHER_FILES) others += 1;
  }
  const parts = [...sizes].map(([name, value]): Reading => {
    const bound = BOUNDS[name];
    return {
      name,
      unit: 'MiB',
      value,
      ...(bound === undefined ? { tolerance: 0.05 } : { tolerance: 0, bound }),
    };
  });
  return [...parts, { name: 'number of other files', unit: '', value: others, tolerance: 2 }];
}
