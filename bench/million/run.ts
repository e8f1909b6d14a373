/** Runs a row of the `million` benchmark on a new cluster. */
import assert from 'node:assert/strict';
import { Undo } from '../../test/support/undo.ts';
import type { Crowd } from '../crowd/crowd.ts';
import { clockMs } from '../crowd/messages.ts';
import type { Session } from '../kit/bench.ts';
import { CannotRun } from '../kit/cannot-run.ts';
import { sum } from '../kit/stats.ts';
import { SkeinManager } from '../support/skein-manager.ts';
import { HEADLINE, type Plan } from '../tasks/plan.ts';
import { skeinSide } from '../tasks/sides.ts';
import type { Figure, Row } from './rows.ts';

const PROGRESS_MS = 5000;
const WORKERS_PER_PROCESS = 2500;

/**
 * Rough time and memory costs on two cores, including the simulated workers, for estimating a row's
 * needs.
 */
const SECONDS = { manager: 10, service: 0.005, task: 0.000_1, worker: 0.05 };
const MIB = { manager: 700, service: 0.1, task: 0.003, worker: 0.8 };

function estimate({ size, managers }: Row, cost: typeof MIB): number {
  const { services, replicas, workers } = size;
  const perManager = cost.manager + services * (cost.service + replicas * cost.task);
  return managers * perManager + workers * cost.worker;
}

/** Prints what the run needs. @throws CannotRun if that much memory is not available */
export function announce(session: Session, rows: readonly Row[], runs: number): void {
  const minutes = Math.ceil((runs * sum(rows.map((row) => estimate(row, SECONDS)))) / 60);
  const needed = Math.max(...rows.map((row) => estimate(row, MIB))) / 1024;
  const available = process.availableMemory() / 2 ** 30;
  session.note(`This needs about ${minutes} min and ${needed.toFixed(1)} GiB of memory.`);
  if (needed <= available) return;
  throw new CannotRun(
    `only ${available.toFixed(1)} GiB of memory is available; use fewer --services and --workers`,
  );
}

const planOf = ({ size: { workers }, managers, hasNetworks = false }: Row): Plan => ({
  ...HEADLINE,
  workers,
  managers,
  processes: Math.ceil(workers / WORKERS_PER_PROCESS),
  network: hasNetworks,
  // The `failover` shape makes the workers reconnect when their manager is gone.
  shapes: ['failover'],
});

export async function runRow(
  session: Session,
  row: Row,
  checkout: string | undefined,
): Promise<Figure[]> {
  using undo = new Undo();
  await using stack = new AsyncDisposableStack();
  let current = { work: 'workers join', fromMs: clockMs() };
  let joined: Crowd | undefined;
  const timer = setInterval(() => {
    const seconds = Math.round((clockMs() - current.fromMs) / 1000);
    const { held, sessions } = joined?.counts ?? {};
    const state = held === undefined ? '' : `, ${held} tasks, ${sessions} workers connected`;
    session.note(`  ${current.work}: ${seconds} s${state}`);
  }, PROGRESS_MS);
  stack.defer(() => clearInterval(timer));
  const side = await skeinSide(planOf(row), { undo, stack }, { checkout });
  const { manager, crowd } = side;
  assert(manager instanceof SkeinManager);
  joined = crowd;
  // Warm the compile cache, which is empty for a freshly extracted version.
  await manager.command('service', 'ls', '--help');
  await manager.command('stack', 'deploy', '--help');
  const begin = (work: string): void => void (current = { work, fromMs: clockMs() });
  return await row.run({ ...side, manager, size: row.size, stack, begin });
}
