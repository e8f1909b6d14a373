import { closeSync, openSync, readFileSync } from 'node:fs';
import { codeOf } from '../kit/why.ts';

/** How many files this process may have open. */
export function descriptorLimit(): number {
  const [, limit] =
    /^Max open files\s+(\d+)/m.exec(readFileSync('/proc/self/limits', 'utf8')) ?? [];
  return limit === undefined ? Infinity : Number(limit);
}

/** Whether this process is at its own limit of open files, or at the host's. */
export function lacksDescriptors(): boolean {
  try {
    closeSync(openSync('/dev/null', 'r'));
    return false;
  } catch (error) {
    return codeOf(error) === 'EMFILE' || codeOf(error) === 'ENFILE';
  }
}
