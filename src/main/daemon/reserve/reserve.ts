/** Reserves memory and tracked connections on a server. The daemon does it, because an upgrade keeps the old unit. */
import { existsSync } from 'node:fs';
import { totalmem } from 'node:os';
import { growConnectionTable } from '../../../shared/host/connection-table.ts';
import { hasHostPids } from '../../../shared/host/oom-kills.ts';
import { whyOf } from '../../../shared/kit/why.ts';
import { type Cancel, REAL_TURNS } from '../../base/kit/turns.ts';
import type { Log } from '../../log.ts';
import { ownUnit } from '../../network/traffic/launch.ts';
import { lockCode } from './lock-code.ts';
import { MemoryGuard } from './memory-guard.ts';
import { protectUnits } from './protect-units.ts';

const CHECK_MS = 1000;

/** This process's unit, if it is a service of the host itself: not in a container, and not a child of a CI runner (OOM5). */
export function serverUnit(
  unit = ownUnit(),
  mainPid = process.env['SYSTEMD_EXEC_PID'],
  isHost = hasHostPids,
): string | undefined {
  if (unit === undefined || !isHost()) return undefined;
  // systemd sets the variable since version 248.
  const isMain = mainPid === String(process.pid) || /^skein-(?:manager|worker)\./.test(unit);
  return isMain ? unit : undefined;
}

/** Repeats a check, and warns of its first failure. */
function repeat(check: () => void, warning: string, log: Log): Cancel {
  let hasWarned = false;
  return REAL_TURNS.every(CHECK_MS, () => {
    try {
      check();
    } catch (error) {
      if (!hasWarned) log.warn({ reason: whyOf(error) }, warning);
      hasWarned = true;
    }
  });
}

export function reserveOnServer(log: Log): Disposable | undefined {
  const unit = serverUnit();
  if (unit === undefined) return undefined;
  lockCode(log);
  if (existsSync('/sys/fs/cgroup/cgroup.controllers')) {
    protectUnits(unit).catch((error: unknown) =>
      log.warn({ reason: whyOf(error) }, 'cannot reserve memory for Skein and Docker'),
    );
  }
  const guard = new MemoryGuard(log, '/proc');
  const stopGuard = repeat(
    () => guard.check(REAL_TURNS.nowMs()),
    'cannot end a shortage of memory early; set memory limits for the services of this node',
    log,
  );
  // The table exists only after the first firewall rule has loaded its module.
  const stopGrowing = repeat(
    () => {
      if (growConnectionTable(totalmem(), '/proc')) stopGrowing();
    },
    'cannot enlarge the connection tracking table; raise net.netfilter.nf_conntrack_max',
    log,
  );
  const checks = new DisposableStack();
  checks.defer(stopGuard);
  checks.defer(stopGrowing);
  return checks;
}
