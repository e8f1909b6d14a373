/** Measures one piece of work of a manager, and checks its result. */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { until } from '../../test/support/until.ts';
import { clockMs, type Traffic } from '../crowd/messages.ts';
import { sum } from '../kit/stats.ts';
import { limitCpu } from '../support/cpu-limit.ts';
import type { ProbeReading, Work } from '../support/probe-messages.ts';
import { cpuByThread, untilAtRest, usageOf } from '../support/process-stat.ts';
import { SkeinManager } from '../support/skein-manager.ts';
import { check, type Expected } from './check.ts';
import type { Side } from './sides.ts';

export const TIMEOUT_MS = 900_000;
const ASK_PERIOD_MS = 10;
/** A feed may gather changes for longer than the manager has to be quiet. */
const CHECK_MS = 20_000;

export type Timed = {
  readonly shape: string;
  /** The tasks that the work is about. */
  readonly tasks: number;
  /** How many times in a row it is done, each with its share of them. */
  readonly times?: number;
  /** Whether a task's latency counts from the creation of its service. */
  readonly sinceService?: boolean;
  readonly expected: Expected;
};

export type Measured = Pick<Required<Timed>, 'shape' | 'tasks' | 'times'> & {
  /** By `clockMs`: when the work began, and when the manager was seen to be at rest. */
  readonly fromMs: number;
  readonly toMs: number;
  /** Until the manager's own store has the result. */
  readonly wallMs: number;
  /** Until, in addition, the last message has reached its worker. */
  readonly deliveredMs: number;
  /** Of all managers of the cluster, until `toMs`. */
  readonly cpuMs: number;
  readonly threadsMs: ReadonlyMap<string, number>;
  readonly writtenBytes: number;
  readonly traffic: readonly Traffic[];
  readonly peakBytes: number;
  readonly crowdCpuMs: number;
  readonly crowdPeakBytes: number;
  /** Status reports that the manager answered, one or many in a call. */
  readonly calls: number;
  /** Only of Skein's manager. */
  readonly work: Work | undefined;
  /** From inside Skein's manager, in a plan with details. */
  readonly reading: ProbeReading | undefined;
};

/** Pauses for as long as the last answer took, so that questions take at most half of a core. */
export async function poll(what: string, ask: () => Promise<boolean>): Promise<void> {
  const deadlineMs = clockMs() + TIMEOUT_MS;
  for (;;) {
    const askedMs = clockMs();
    if (await ask()) return;
    const nowMs = clockMs();
    assert(nowMs < deadlineMs, `not in time: ${what}`);
    await sleep(Math.max(ASK_PERIOD_MS, nowMs - askedMs));
  }
}

/**
 * Beside Docker's manager, both are asked for the same listing. Otherwise the probe's counter is read, because
 * listing many services would cost more than some of the measured work.
 */
async function countRunning({ manager, plan }: Side): Promise<number> {
  const usesProbe = !plan.docker && manager instanceof SkeinManager;
  return usesProbe ? (await manager.counts()).running : manager.running();
}

/** Runs `act`, which resolves when the workers are done, and waits for the store and then for rest. */
export async function measure(
  side: Side,
  { shape, tasks, times = 1, sinceService = false, expected }: Timed,
  act: () => Promise<unknown>,
  isStored = async () => (await countRunning(side)) === expected.running,
): Promise<Measured> {
  const { name, manager, followers, crowd, plan } = side;
  const { stat } = manager;
  const stats = [stat, ...followers.map((follower) => follower.stat)];
  const untilAllRest = () => Promise.all(stats.map((each) => untilAtRest(each)));
  const skein = manager instanceof SkeinManager ? manager : undefined;
  await untilAllRest();
  await skein?.reset(sinceService && plan.detail ? 'service' : 'now');
  await crowd.reset();
  using _ = plan.cpuPercent === undefined ? undefined : limitCpu(stat.pid, plan.cpuPercent);
  const [before, crowdCpu, fromMs] = [usageOf(stats), crowd.cpuSeconds(), clockMs()];
  await act();
  await poll(shape, isStored);
  const wallMs = clockMs() - fromMs;
  const reading = plan.detail ? await skein?.read() : undefined;
  return await until(`${name}'s result of "${shape}" is right`, CHECK_MS + wallMs, async () => {
    await untilAllRest();
    const [after, toMs, traffic] = [usageOf(stats), clockMs(), await crowd.traffic()];
    const crowdCpuMs = (crowd.cpuSeconds() - crowdCpu) * 1000;
    const crowdPeakBytes = crowd.peakBytes();
    check(await crowd.holdings(), expected, plan.network);
    const threadsMs = cpuByThread(before, after);
    return {
      shape,
      tasks,
      times,
      fromMs,
      toMs,
      wallMs,
      deliveredMs: Math.max(wallMs, ...traffic.map(({ lastAtMs }) => lastAtMs - fromMs)),
      cpuMs: sum(threadsMs.values()),
      threadsMs,
      writtenBytes: after.writtenBytes - before.writtenBytes,
      traffic,
      peakBytes: stat.peakBytes(),
      crowdCpuMs,
      crowdPeakBytes,
      calls: crowd.counts.calls,
      work: (await skein?.read())?.work,
      reading,
    };
  });
}
