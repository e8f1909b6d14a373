/**
 * Measures what one reconnecting worker costs a manager that was killed and restarted, in rounds
 * that alternate with `SKEIN_BASE`. The workers are suspended until the new manager is idle, so
 * that its startup is not counted. The heartbeat period is long, so that heartbeats are not counted
 * either.
 */
import { Undo } from '../../test/support/undo.ts';
import { until } from '../../test/support/until.ts';
import type { Session } from '../kit/bench.ts';
import { ratios } from '../kit/stats.ts';
import { preparedBase } from '../regress/base.ts';
import { cpuByThread, untilAtRest } from '../support/process-stat.ts';
import type { SkeinManager } from '../support/skein-manager.ts';
import { checkTasks, type Plan, startCluster, TIMEOUT_MS, untilAllReady } from './cluster.ts';

const HEARTBEAT_MS = 120_000;

const UNITS = {
  cpu: 'ms a worker',
  main: 'ms a worker',
  start: 'ms of CPU before the first worker',
  entries: 'raft entries',
  log: 'bytes a worker',
  tried: 'sessions a worker',
} as const;

type Metric = keyof typeof UNITS;
type Round = Readonly<Record<Metric, number>>;
type Cleanup = Parameters<typeof startCluster>[2];

/** Starts a cluster, and returns the function that measures a round of it. */
async function open(plan: Plan, cleanup: Cleanup): Promise<() => Promise<Round>> {
  const { cluster, first } = await startCluster({ record: () => undefined }, plan, cleanup);
  const { crowd } = cluster;
  const { workers } = plan;
  let manager: SkeinManager = first;
  // Only a graceful stop writes the CPU profiles.
  cleanup.stack.defer(() => manager.stop(plan.profile === undefined ? 'SIGKILL' : 'SIGTERM'));
  const connections = workers * (plan.like === 'skein' ? 2 : 1);
  return async () => {
    await crowd.reset();
    const { before, descriptors } = await crowd.suspended(async () => {
      await manager.stop('SIGKILL');
      manager = await cluster.start();
      await untilAtRest(manager.stat);
      return { before: manager.stat.usage(), descriptors: manager.stat.descriptors() };
    });
    const { stat } = manager;
    await untilAllReady(manager, crowd, workers);
    await until(
      'all links are open',
      TIMEOUT_MS,
      () => stat.descriptors() >= descriptors + connections,
    );
    await untilAtRest(stat);
    const used = cpuByThread(before, stat.usage());
    const { log } = await manager.read();
    await checkTasks(manager, cluster);
    return {
      cpu: used.values().reduce((sum, ms) => sum + ms, 0) / workers,
      main: (used.get('main') ?? 0) / workers,
      start: before.cpuMs,
      entries: log.entries,
      log: log.bytes / workers,
      tried: crowd.counts.tried / workers,
    };
  };
}

export async function measureReturns(session: Session, given: Plan, rounds: number): Promise<void> {
  using undo = new Undo();
  await using stack = new AsyncDisposableStack();
  const like = given.engines === true ? 'docker' : 'skein';
  const plan: Plan = { ...given, like, heartbeatMs: HEARTBEAT_MS, watchTurns: false };
  const plans = new Map([['skein', plan]]);
  const base = process.env['SKEIN_BASE'];
  if (base !== undefined) {
    plans.set('base', { ...plan, profile: undefined, checkout: preparedBase(base).checkout });
  }
  const sides = [];
  for (const [side, own] of plans) {
    sides.push({ side, measure: await open(own, { undo, stack }), results: new Array<Round>() });
  }
  for (let round = 0; round < rounds; round += 1) {
    for (const { measure, results } of round % 2 === 0 ? sides : sides.toReversed()) {
      results.push(await measure());
    }
  }
  const scenario = `${plan.workers} workers like ${like} return`;
  const record = (side: string, metric: Metric, unit: string, samples: readonly number[]): void =>
    session.record({ scenario, side, metric, unit, better: 'less' }, samples);
  for (const metric of ['cpu', 'main', 'start', 'entries', 'log', 'tried'] as const) {
    const samples = sides.map(({ results }) => results.map((round) => round[metric]));
    sides.forEach(({ side }, at) => record(side, metric, UNITS[metric], samples[at] ?? []));
    const [ours, theirs] = samples;
    if (ours && theirs && (metric === 'cpu' || metric === 'main')) {
      record('skein / base', metric, 'x', ratios(ours, theirs));
    }
  }
}
