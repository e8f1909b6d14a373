/** Has a node's volumes copied before it stops, and logs what the stop may lose (LEASE16). */
import { setTimeout as sleep } from 'node:timers/promises';
import type { StopReason } from '../../../../shared/model/nodes/node-status.ts';
import { timestampOf } from '../../../../shared/model/time.ts';
import type { ServiceClient } from '../../../../shared/rpc/service.ts';
import type { LastCopy } from '../../../../shared/wire/gen/volume_jobs.ts';
import type { Log } from '../../../log.ts';

/** The units allow 60 seconds for the whole stop. A restart loses nothing unless it lasts, so it waits less. */
const WAIT_MS = { restart: 10_000, hostShutdown: 30_000 } as const;
const CALL_MS = 2000;
const POLL_MS = 200;

export async function makeLastCopies(
  leader: Pick<ServiceClient<'VolumeJobs'>, 'HurryCopies'>,
  reason: StopReason,
  log: Log,
  waitMs: number = WAIT_MS[reason],
): Promise<void> {
  const since = timestampOf(Date.now());
  const untilMs = performance.now() + waitMs;
  let volumes: readonly LastCopy[] = [];
  try {
    for (;;) {
      ({ volumes } = await leader.HurryCopies({ since }, { timeoutMs: CALL_MS }));
      if (!volumes.some(({ isPending }) => isPending) || performance.now() >= untilMs) break;
      await sleep(POLL_MS);
    }
  } catch (error) {
    log.warn(
      { error },
      "cannot ask the leader for a last copy of this node's volumes; a failover would lose all writes since their previous copies",
    );
  }
  for (const { name: volume, isDone, isPending, error, loss } of volumes) {
    const cause = isPending ? `it has not finished within ${waitMs / 1000} s` : error;
    const copy = isDone
      ? 'made a last copy of a volume'
      : `cannot make a last copy of a volume${cause && `: ${cause}`}`;
    // At a shutdown the fence is closed, so a last copy has every write that was acknowledged. A restart causes no failover.
    const mayLose = loss !== '' && reason === 'hostShutdown' && !isDone;
    if (mayLose) log.warn({ volume }, `${copy}. Skein is stopping. ${loss}`);
    else log[isDone ? 'info' : 'warn']({ volume }, copy);
  }
}
