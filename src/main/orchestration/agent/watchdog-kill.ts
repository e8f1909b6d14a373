/** Finds the last kill of this node by systemd's watchdog. Only the journal keeps a unit's result after its restart. */
import { run } from '../../../shared/host/run.ts';
import { whyOf } from '../../../shared/kit/why.ts';
import { OOM_KILLS } from '../../../shared/model/nodes/oom-kills.ts';
import type { Log } from '../../log.ts';

/** 0 if there was none in the last day. Never rejects. */
export async function lastWatchdogKillMs(unit: string, log: Pick<Log, 'warn'>): Promise<number> {
  try {
    const matches = ['_PID=1', `UNIT=${unit}`, 'UNIT_RESULT=watchdog'];
    const since = `--since=-${OOM_KILLS.listedMs}ms`;
    const args = ['--quiet', '--output=short-unix', since, ...matches];
    const lines = await run('journalctl', args, { timeoutMs: 60_000 });
    return Number(lines.match(/^\d+/gm)?.at(-1) ?? 0) * 1000;
  } catch (error) {
    log.warn({ reason: whyOf(error) }, "cannot search the journal for kills by systemd's watchdog");
    return 0;
  }
}
