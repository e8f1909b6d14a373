/**
 * A million tasks on 5,000 simulated workers: their creation, commands beside them, and a killed manager.
 *
 *     npm run bench -- million
 *     npm run bench -- million -- --services 100 --workers 500
 *     npm run bench -- million --rows busy,networks,failover --rounds 3 -- --base 2a28f7d3
 */
import assert from 'node:assert/strict';
import { Undo } from '../test/support/undo.ts';
import type { Crowd } from './crowd/crowd.ts';
import { clockMs } from './crowd/messages.ts';
import type { Bench, Session } from './kit/bench.ts';
import { CannotRun } from './kit/cannot-run.ts';
import { count, parseFlags, select } from './kit/flags.ts';
import { ratios, sum } from './kit/stats.ts';
import { type Figure, type Row, ROW_NAMES, ROWS, type Size } from './million/rows.ts';
import { SkeinManager } from './support/skein-manager.ts';
import { HEADLINE, type Plan } from './tasks/plan.ts';
import { baseOf, skeinSide } from './tasks/sides.ts';
import { alignerOf, cell, FOOT } from './tasks/table.ts';

const TINY: Size = { services: 5, replicas: 4, workers: 4 };
const PROGRESS_MS = 5000;
const WORKERS_PER_PROCESS = 2500;

/** Rough costs of a row on two cores, with the simulated workers. */
const SECONDS = { manager: 10, service: 0.005, task: 0.000_1, worker: 0.05 };
const MIB = { manager: 700, service: 0.1, task: 0.003, worker: 0.8 };

function estimate({ size, managers }: Row, cost: typeof MIB): number {
  const { services, replicas, workers } = size;
  const perManager = cost.manager + services * (cost.service + replicas * cost.task);
  return managers * perManager + workers * cost.worker;
}

function optionsOf({ args, size: runSize }: Session) {
  const text = { type: 'string' } as const;
  const sizes = { services: text, replicas: text, workers: text };
  const options = { ...sizes, rows: text, rounds: text, base: text };
  const flags = parseFlags({ args: [...args], options });
  const names = flags.rows ?? (runSize === 'short' ? 'million' : ROW_NAMES.join());
  const rows = select('rows', names, ROW_NAMES).map((name) => {
    const defaults = runSize === 'tiny' ? TINY : ROWS[name].size;
    const of = (flag: keyof Size): number => count(flag, flags[flag]) ?? defaults[flag];
    const size = { services: of('services'), replicas: of('replicas'), workers: of('workers') };
    return { ...ROWS[name], name, size };
  });
  return { rows, rounds: count('rounds', flags.rounds) ?? 1, base: flags.base };
}

/** Prints what the run needs. @throws CannotRun if that much memory is not available */
function announce(session: Session, rows: readonly Row[], runs: number): void {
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
  // With this shape, the workers reconnect when their manager is gone.
  shapes: ['failover'],
});

async function runRow(session: Session, row: Row, checkout: string | undefined): Promise<Figure[]> {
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
  // Fills the compile cache, which a version that was just extracted lacks.
  await manager.command('service', 'ls', '--help');
  await manager.command('stack', 'deploy', '--help');
  const begin = (work: string): void => void (current = { work, fromMs: clockMs() });
  return await row.run({ ...side, manager, size: row.size, stack, begin });
}

/** Records a row's figures, and returns their lines of the table. */
function report(
  session: Session,
  title: string,
  rounds: ReadonlyMap<string, Figure[][]>,
): string[][] {
  const [first = []] = rounds.get('skein') ?? [];
  return first.map(([work, metric, unit], at) => {
    const label = { scenario: `${title}: ${work}`, metric, better: 'less' } as const;
    const columns = Array.from(rounds, ([side, own]) => {
      return { side, unit, samples: own.map((figures) => figures[at]?.[3] ?? Number.NaN) };
    });
    const [ours, theirs] = columns;
    if (ours !== undefined && theirs !== undefined)
      columns.push({
        side: 'skein / base',
        unit: 'x',
        samples: ratios(ours.samples, theirs.samples),
      });
    for (const { samples, ...column } of columns) session.record({ ...label, ...column }, samples);
    return [`  ${work}: ${metric}`, ...columns.map((column) => cell(column.samples, column.unit))];
  });
}

async function run(session: Session): Promise<void> {
  const options = optionsOf(session);
  using undo = new Undo();
  const base = baseOf(options, undo);
  const sides = base === undefined ? ['skein'] : ['skein', 'base'];
  if (base !== undefined) session.note(`base is ${base.name}`);
  announce(session, options.rows, options.rounds * sides.length);
  for (const row of options.rows) {
    const { services, replicas, workers } = row.size;
    const title = `${row.name}, ${services} services of ${replicas} on ${workers} workers`;
    const rounds = new Map<string, Figure[][]>();
    for (let round = 0; round < options.rounds; round += 1) {
      for (const side of round % 2 === 0 ? sides : sides.toReversed()) {
        session.note(`${title}: ${side}, round ${round + 1} of ${options.rounds}`);
        const figures = await runRow(session, row, side === 'base' ? base?.checkout : undefined);
        rounds.getOrInsert(side, []).push(figures);
      }
    }
    const head = [title, ...sides, base === undefined ? '' : 'skein / base'];
    const lines = [head, ...report(session, title, rounds)];
    session.note(['', ...lines.map(alignerOf(lines)), ''].join('\n'));
  }
  session.note(FOOT);
}

export const bench: Bench = {
  about: 'a million tasks on 5,000 simulated workers, commands beside them, and a killed manager',
  onRequest: true,
  hasTable: true,
  run,
};
