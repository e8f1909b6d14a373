/**
 * Measures idle workers: what a real `skein manager` uses while they only send heartbeats, and how
 * soon all have reconnected after it is restarted on its data, following a crash or a graceful
 * stop.
 *
 *     npm run bench -- sessions --full
 *     npm run bench -- sessions -- --workers 5000 --processes 2 --endings kill
 *     SKEIN_BASE=DIR npm run bench -- sessions -- --returns 5 --processes 1
 *
 * Each worker has its own identity and connection. It reconnects as Skein's agent does or, with
 * `--engines`, as a Docker Engine does. Each runs one task, which must survive the restart. A
 * worker counts as reconnected when the manager's store has it as READY.
 */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { Undo } from '../test/support/undo.ts';
import { clockMs } from './crowd/messages.ts';
import type { Bench, Session } from './kit/bench.ts';
import { count, parseFlags } from './kit/flags.ts';
import {
  checkTasks,
  type Cluster,
  type Ending,
  type Plan,
  report,
  startCluster,
  untilAllReady,
} from './sessions/cluster.ts';
import { measureReturns } from './sessions/returns.ts';
import type { SkeinManager } from './support/skein-manager.ts';

const TINY: readonly Plan[] = [
  { workers: 10, processes: 2, watchMs: 2500, endings: ['kill', 'stop'], heartbeatMs: 2000 },
];
const SHORT: readonly Plan[] = [
  { workers: 500, processes: 2, watchMs: 10_000, endings: ['kill', 'stop'] },
];
const FULL: readonly Plan[] = [500, 5000].map((workers) => ({
  workers,
  processes: 2,
  watchMs: 20_000,
  endings: ['kill', 'stop'],
}));

/** Builds a plan from the command line's flags; undefined if there are none. */
function planned(
  args: readonly string[],
): (Plan & { readonly rounds: number | undefined }) | undefined {
  if (args.length === 0) return undefined;
  const values = parseFlags({
    args: [...args],
    options: {
      workers: { type: 'string', default: '500' },
      processes: { type: 'string', default: '2' },
      watch: { type: 'string', default: '10000' },
      endings: { type: 'string', default: 'kill,stop' },
      engines: { type: 'boolean', default: false },
      profile: { type: 'string' },
      returns: { type: 'string' },
      network: { type: 'boolean', default: false },
    },
  });
  return {
    workers: Number(values.workers),
    processes: Number(values.processes),
    watchMs: Number(values.watch),
    endings: values.endings.split(',').flatMap((e) => (e === 'kill' || e === 'stop' ? [e] : [])),
    engines: values.engines,
    profile: values.profile,
    hasNetwork: values.network,
    rounds: count('returns', values.returns),
  };
}

/** The manager's CPU and memory goals, which hold for up to 5,000 workers. */
const GOALS = {
  cores: { atMost: 0.5 },
  peakMiB: { atMost: 1024 },
} as const;

/** How long to wait after the workers have joined, so that the resulting work has finished. */
const SETTLE_MS = 3000;
const MIB = 2 ** 20;

async function idle(cluster: Cluster, manager: SkeinManager, emptyBytes: number): Promise<void> {
  const { crowd, plan } = cluster;
  const { workers } = plan;
  const { stat } = manager;
  await sleep(SETTLE_MS);
  const startMs = await crowd.reset();
  const cpu = stat.cpuSeconds();
  await sleep(plan.watchMs);
  const seconds = (clockMs() - startMs) / 1000;
  const cpuSeconds = stat.cpuSeconds() - cpu;
  const residentBytes = stat.residentBytes();
  const peakBytes = stat.peakBytes();
  const beatsMs = await crowd.beatsMs();
  const { opened, sessions } = crowd.counts;
  assert.deepEqual({ opened, sessions }, { opened: 0, sessions: workers });
  assert.ok(beatsMs.length > 0, 'no heartbeat was answered');
  const at = (share: number): number => beatsMs[Math.ceil(share * beatsMs.length) - 1] ?? 0;
  report(cluster, `${workers} workers, heartbeats only`, [
    ['cpu', 'cores', cpuSeconds / seconds, GOALS.cores],
    ['beats', 'a second', beatsMs.length / seconds],
    ['cpu', 'us a heartbeat', (cpuSeconds * 1e6) / beatsMs.length],
    ['beat p50', 'ms', at(0.5)],
    ['beat p99', 'ms', at(0.99)],
    ['memory', 'MiB', residentBytes / MIB],
    ['peak', 'MiB, joining too', peakBytes / MIB, GOALS.peakMiB],
    ['session', 'KiB', (residentBytes - emptyBytes) / workers / 1024],
  ]);
}

export async function restart(
  cluster: Cluster,
  manager: SkeinManager,
  ending: Ending,
): Promise<SkeinManager> {
  const { crowd, plan } = cluster;
  const { workers } = plan;
  const crowdCpu = crowd.cpuSeconds();
  const endMs = await crowd.reset();
  await manager.stop(ending === 'kill' ? 'SIGKILL' : 'SIGTERM');
  const startMs = clockMs();
  const next = await cluster.start();
  const leadsMs = clockMs() - startMs;
  await untilAllReady(next, crowd, workers);
  const backAtMs = clockMs();
  const cpuSeconds = next.stat.cpuSeconds();
  const crowdCpuSeconds = crowd.cpuSeconds() - crowdCpu;
  const { tried, opened } = crowd.counts;
  await checkTasks(next, cluster);
  const what = ending === 'kill' ? 'killed' : 'stopped';
  report(cluster, `${workers} workers, manager ${what} and started again`, [
    ['leads', 'ms', leadsMs],
    ['back', 'ms since it started', backAtMs - startMs],
    ['back', 'ms since the end', backAtMs - endMs],
    ['cpu', 's', cpuSeconds],
    ['crowd', 's of CPU', crowdCpuSeconds],
    ['tried', 'sessions a worker', tried / workers],
    ['opened', 'sessions a worker', opened / workers],
    ['turn', 'ms of CPU, longest', (await next.read()).mainThread.longestCpuMs],
    ['peak', 'MiB', next.stat.peakBytes() / MIB, GOALS.peakMiB],
  ]);
  return next;
}

async function play(session: Session, plan: Plan): Promise<void> {
  const undo = new Undo();
  try {
    await using stack = new AsyncDisposableStack();
    const { cluster, first, emptyBytes } = await startCluster(session, plan, { undo, stack });
    let manager = first;
    await idle(cluster, manager, emptyBytes);
    for (const ending of plan.endings) manager = await restart(cluster, manager, ending);
    await manager.stop();
  } finally {
    undo[Symbol.dispose]();
  }
}

async function run(session: Session): Promise<void> {
  const own = planned(session.args);
  if (own?.rounds !== undefined) return await measureReturns(session, own, own.rounds);
  const plans = own ? [own] : session.pick({ tiny: TINY, short: SHORT, full: FULL });
  for (const plan of plans) await play(session, plan);
}

export const bench: Bench = {
  about: 'workers that only send heartbeats, and how soon all are back after a restart',
  run,
};
