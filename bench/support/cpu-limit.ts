/** Limits a running process to a part of a core, with a cgroup. */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { run } from '../../test/support/run.ts';
import { Undo } from '../../test/support/undo.ts';
import { CannotRun } from '../kit/cannot-run.ts';

const IS_V1 = existsSync('/sys/fs/cgroup/cpu');
const ROOT = IS_V1 ? '/sys/fs/cgroup/cpu' : '/sys/fs/cgroup';
const MEMBERSHIP = IS_V1 ? /^\d+:(?:\w+,)*cpu(?:,\w+)*:(.*)$/m : /^0::(.*)$/m;
/** The kernel's default period, which `docker run --cpus` uses too. */
const PERIOD_US = 100_000;

/** Disposing of the result lifts the limit. */
export function limitCpu(pid: number, percent: number): Disposable {
  const [, original = '/'] = MEMBERSHIP.exec(readFileSync(`/proc/${pid}/cgroup`, 'utf8')) ?? [];
  const limited = join(ROOT, `skein-bench-${pid}`);
  const moveTo = (cgroup: string): void => writeFileSync(join(cgroup, 'cgroup.procs'), `${pid}`);
  const undo = new Undo();
  try {
    mkdirSync(limited);
    undo.add('remove the cgroup', () => {
      if (existsSync(`/proc/${pid}`)) moveTo(join(ROOT, original));
      // Retry the removal: after Ctrl-C the process is exiting, and its threads stay in the cgroup
      // for a moment.
      run('timeout', '10', 'sh', '-c', 'until rmdir "$0"; do sleep 0.1; done', limited);
    });
    const quotaFile = join(limited, IS_V1 ? 'cpu.cfs_quota_us' : 'cpu.max');
    writeFileSync(quotaFile, `${(PERIOD_US * percent) / 100}`);
    moveTo(limited);
    return undo;
  } catch (cause) {
    undo[Symbol.dispose]();
    throw new CannotRun(`--cpu-percent needs root and the CPU cgroup: ${String(cause)}`, { cause });
  }
}
