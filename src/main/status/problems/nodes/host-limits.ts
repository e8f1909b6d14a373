/** A host's connection tracking table is nearly full, or its watchdog has killed Skein. */
import { skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { OOM_KILLS } from '../../../../shared/model/nodes/oom-kills.ts';
import { secondText } from '../../../../shared/model/time.ts';
import type { HostReport } from '../../../workloads/telemetry/usage/core/answers.ts';
import type { Finding } from '../source.ts';

const FULL_SHARE = { begins: 0.8, ends: 0.7 } as const;

export function connectionTableFinding(report: HostReport, isListed: boolean): Finding | undefined {
  const { entries = 0, entriesMax = 0 } = report.connectionTable ?? {};
  const share = isListed ? FULL_SHARE.ends : FULL_SHARE.begins;
  if (entriesMax === 0 || entries < share * entriesMax) return undefined;
  return {
    code: 'connection-table',
    reason:
      `its kernel tracks ${entries} of at most ${entriesMax} connections, and drops new ones at that limit; ` +
      `run "sysctl -w net.netfilter.nf_conntrack_max=${2 * entriesMax}" on the host, and add the setting to /etc/sysctl.d`,
    command: skeinCommand('top'),
  };
}

export function watchdogFinding(report: HostReport, nowMs: number): Finding | undefined {
  const sinceMs = report.watchdogKillMs;
  if (sinceMs === 0 || nowMs - sinceMs >= OOM_KILLS.listedMs) return undefined;
  return {
    code: 'watchdog',
    sinceMs,
    reason:
      `systemd's watchdog killed Skein at ${secondText(sinceMs)} because it did not respond, and it started again; ` +
      'check whether the host was paused, was short of memory or CPU, or had a stalled disk',
    command: skeinCommand('top', '--nodes'),
  };
}
