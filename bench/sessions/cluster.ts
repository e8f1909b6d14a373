/** A real manager and its simulated workers, each with one task. */
import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { Undo } from '../../test/support/undo.ts';
import { until } from '../../test/support/until.ts';
import { Crowd } from '../crowd/crowd.ts';
import { clockMs, type WorkerKind } from '../crowd/messages.ts';
import type { Goal, Session } from '../kit/bench.ts';
import { onDisk } from '../raft/disk.ts';
import { SkeinManager } from '../support/skein-manager.ts';
import { INGRESS, type ServiceShape, STACK_NETWORK } from '../support/specs.ts';

export type Ending = 'kill' | 'stop';

export type Plan = {
  readonly workers: number;
  /** The number of processes that run the simulated workers. */
  readonly processes: number;
  /** How long the idle manager is measured. */
  readonly watchMs: number;
  readonly endings: readonly Ending[];
  readonly engines?: boolean;
  /** Default: `docker`, a worker that makes only a Docker Engine's calls. */
  readonly like?: WorkerKind;
  /** Whether the service has a network and a published port. */
  readonly hasNetwork?: boolean;
  readonly watchTurns?: boolean;
  readonly heartbeatMs?: number;
  /** Another checkout, whose manager runs instead of this one's. */
  readonly checkout?: string;
  /** Folder for CPU profiles of the managers' threads. */
  readonly profile?: string | undefined;
};

export const TIMEOUT_MS = 300_000;

export type Cluster = {
  readonly plan: Plan;
  readonly session: Pick<Session, 'record'>;
  readonly crowd: Crowd;
  /** Starts another manager process on the same state directory and port. */
  readonly start: () => Promise<SkeinManager>;
};

type Figure = readonly [metric: string, unit: string, value: number, goal?: Goal | undefined];

export function report({ session }: Cluster, scenario: string, figures: readonly Figure[]): void {
  for (const [metric, unit, value, goal] of figures) {
    session.record({ scenario, side: 'skein', metric, unit, better: 'less', goal }, [value]);
  }
}

/**
 * Waits until all workers have a session, and the store has them and the manager's own node as
 * READY.
 */
export async function untilAllReady(
  manager: SkeinManager,
  crowd: Crowd,
  workers: number,
): Promise<void> {
  await crowd.until('all have sessions', TIMEOUT_MS, ({ opened, sessions }) => {
    return opened >= workers && sessions === workers;
  });
  await until('all are READY', TIMEOUT_MS, async () => {
    assert.equal((await manager.read()).readyNodes, workers + 1, 'READY nodes');
    return true;
  });
}

/** Asserts that the workers still run the same tasks, and that none was replaced. */
export async function checkTasks(manager: SkeinManager, { plan, crowd }: Cluster): Promise<void> {
  const { workers: tasks } = plan;
  await until('all tasks run', TIMEOUT_MS / 5, async () => {
    const { running, stored } = (await manager.read()).tasks;
    // More tasks would be stored if a node had been marked down and its task replaced.
    assert.deepEqual({ running, stored }, { running: tasks, stored: tasks });
    return true;
  });
  const { held, assigned, removed, ended } = crowd.counts;
  assert.deepEqual(
    { held, assigned, removed, ended },
    { held: tasks, assigned: 0, removed: 0, ended: 0 },
  );
}

/** Resolves when each worker runs its task. */
export async function startCluster(
  session: Cluster['session'],
  plan: Plan,
  { undo, stack }: { readonly undo: Undo; readonly stack: AsyncDisposableStack },
): Promise<{
  readonly cluster: Cluster;
  readonly first: SkeinManager;
  readonly emptyBytes: number;
}> {
  const { workers, processes, profile, heartbeatMs, checkout, watchTurns = true } = plan;
  const directory = mkdtempSync(join(onDisk(), 'skein-bench-sessions-'));
  undo.add('remove the files', () => rmSync(directory, { recursive: true }));
  if (profile !== undefined) mkdirSync(profile, { recursive: true });
  const common = { directory, host: '127.0.0.1', undo, profile, checkout, watchTurns };
  const manager = await SkeinManager.start({ ...common, port: 0, heartbeatMs });
  const { address, membership } = manager;
  const port = Number(address.slice(address.lastIndexOf(':') + 1));
  const start = (): Promise<SkeinManager> => SkeinManager.start({ ...common, port });
  const emptyBytes = manager.stat.residentBytes();
  const options = {
    address,
    membership,
    workers,
    processes,
    report: 'last',
    like: plan.like ?? 'docker',
    returns: plan.engines === true ? 'engine' : 'skein',
  } as const;
  const before = { ms: clockMs(), cpu: manager.stat.cpuSeconds() };
  const crowd = stack.use(await Crowd.join(options));
  const cluster = { plan, session, crowd, start };
  report(cluster, `${workers} workers join`, [
    ['joined', 'ms', clockMs() - before.ms],
    ['manager', 's of CPU', manager.stat.cpuSeconds() - before.cpu],
    ['crowd', 's of CPU', crowd.cpuSeconds()],
  ]);
  const shape = { name: 'bench', replicas: workers };
  await manager.create(
    plan.hasNetwork === true ? { ...shape, stack: await createStack(manager) } : shape,
  );
  await crowd.until('all tasks run', TIMEOUT_MS, ({ running }) => running === workers);
  await untilAllReady(manager, crowd, workers);
  return { cluster, first: manager, emptyBytes };
}

async function createStack(manager: SkeinManager): Promise<ServiceShape['stack']> {
  await manager.createNetwork(INGRESS);
  return { networkId: await manager.createNetwork(STACK_NETWORK), port: 8080 };
}
