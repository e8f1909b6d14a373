/** Real `skein worker` processes on the simulated executor, and what the start of a service costs them and their manager. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { Daemon } from '../../test/support/daemon.ts';
import type { Undo } from '../../test/support/undo.ts';
import { clockMs } from '../crowd/messages.ts';
import { cpuByThread, ProcessStat, untilAtRest, usageOf } from '../support/process-stat.ts';
import type { SkeinManager } from '../support/skein-manager.ts';
import type { ServiceShape } from '../support/specs.ts';
import { poll } from '../tasks/measure.ts';
import { scratch } from '../tasks/sides.ts';

export type Cluster = { readonly manager: SkeinManager; readonly workers: readonly ProcessStat[] };

export type Start = {
  readonly wallMs: number;
  /** Calls that reported statuses. */
  readonly calls: number;
  /** CPU milliseconds by thread, until all processes are idle. */
  readonly manager: ReadonlyMap<string, number>;
  readonly workers: ReadonlyMap<string, number>;
};

/** Starts workers of the manager's version, and resolves when they are ready. */
export async function joinWorkers(
  manager: SkeinManager,
  { workers, threads }: { readonly workers: number; readonly threads: number },
  undo: Undo,
): Promise<Cluster> {
  const { address, membership, script: entry } = manager;
  assert(membership.by === 'token');
  const directory = scratch(undo);
  const daemons = Array.from({ length: workers }, (_, index) => {
    const name = `worker${index}`;
    const args = [
      'worker',
      `--hostname=${name}`,
      `--state-dir=${join(directory, name)}`,
      `--join-addr=${address}`,
      `--join-token=${membership.token}`,
      '--executor=simulated',
      `--task-threads=${threads}`,
      `--engine-addr=${join(directory, 'no-engine.sock')}`,
      '--publish-addr=none',
      '--listen-mesh=127.0.0.1:0',
    ];
    return new Daemon({ name, args, entry, logFile: join(directory, `${name}.log`), undo });
  });
  for (const daemon of daemons) daemon.start();
  await poll('the workers are ready', async () => {
    for (const daemon of daemons) if (!daemon.isRunning) throw new Error(daemon.tail());
    return (await manager.read()).readyNodes > workers;
  });
  return { manager, workers: daemons.map(({ pid }) => new ProcessStat(pid)) };
}

/** Measures the start of a service. Afterwards removes it, and waits until the cluster is idle. */
export async function measureStart(
  { manager, workers }: Cluster,
  service: ServiceShape,
): Promise<Start> {
  const untilAllRest = () => Promise.all([manager.stat, ...workers].map((s) => untilAtRest(s)));
  await manager.reset('now');
  const [ofManager, ofWorkers, fromMs] = [manager.stat.usage(), usageOf(workers), clockMs()];
  const id = await manager.create(service);
  await poll('all tasks run', async () => (await manager.counts()).running === service.replicas);
  const wallMs = clockMs() - fromMs;
  await untilAllRest();
  const cpu = {
    manager: cpuByThread(ofManager, manager.stat.usage()),
    workers: cpuByThread(ofWorkers, usageOf(workers)),
  };
  const { work, tasks } = await manager.read();
  assert.equal(tasks.stored, service.replicas, 'a task was replaced');
  await manager.remove(id);
  await poll('no task is stored', async () => (await manager.stored()) === 0);
  await untilAllRest();
  return { wallMs, calls: work.statusCalls, ...cpu };
}
