/** Has the kernel take memory from tasks before it takes that of Skein and Docker (OOM6). It needs cgroup v2. */
import { run } from '../../../shared/host/run.ts';
import { PROTECTED_MIB } from '../../../shared/model/nodes/oom-kills.ts';

const SYSTEMCTL = (...args: readonly string[]): Promise<string> =>
  run('systemctl', args, { timeoutMs: 60_000 });

/**
 * The settings last until a reboot, and need no new unit file and no restart. Unlike `MemoryMin`, `MemoryLow` gives way
 * before the kernel would kill a task.
 */
export async function protectUnits(ownUnit: string, systemctl = SYSTEMCTL): Promise<void> {
  const { daemon, traffic, docker, containerd } = PROTECTED_MIB;
  const units = {
    // A unit's protection is limited by that of its slice.
    'system.slice': daemon + traffic + docker + containerd,
    [ownUnit]: daemon,
    'docker.service': docker,
    'containerd.service': containerd,
  };
  for (const [unit, mib] of Object.entries(units)) {
    const lines = (await systemctl('show', '--property=LoadState,MemoryLow', unit)).split('\n');
    if (lines.includes('LoadState=loaded') && lines.includes('MemoryLow=0'))
      await systemctl('set-property', '--runtime', unit, `MemoryLow=${mib}M`);
  }
}
