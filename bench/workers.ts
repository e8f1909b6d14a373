/**
 * Measures the start of a service on real `skein worker` processes, including their threads and
 * task databases. Only the containers are simulated.
 *
 *     npm run bench -- workers
 *     npm run bench -- workers --rows starts -- --base e8c1636a
 */
import { join } from 'node:path';
import { Undo } from '../test/support/undo.ts';
import type { Bench, Session } from './kit/bench.ts';
import { count, parseFlags, select } from './kit/flags.ts';
import { ratios, sum } from './kit/stats.ts';
import { extractBase } from './regress/base.ts';
import { SkeinManager } from './support/skein-manager.ts';
import { percentOf, threadsOf } from './tasks/figures.ts';
import { scratch } from './tasks/sides.ts';
import { type Cluster, joinWorkers, measureStart, type Start } from './workers/cluster.ts';

type Variant = { readonly side: string; readonly threads: number; readonly checkout?: string };
type Row = {
  readonly workers: number;
  readonly tasks: number;
  readonly isSlow: boolean;
  /** The variants to measure. The first is compared with each of the others. */
  readonly variants: readonly Variant[];
};

const SKEIN: Variant = { side: 'skein', threads: 1 };
const TWO_THREADS: Variant = { side: '2 task threads', threads: 2 };
const ROWS = {
  starts: { workers: 3, tasks: 300, isSlow: true, variants: [SKEIN] },
  threads: { workers: 1, tasks: 5000, isSlow: false, variants: [SKEIN, TWO_THREADS] },
} as const satisfies Record<string, Row>;

const FIGURES: readonly (readonly [metric: string, unit: string, of: (start: Start) => number])[] =
  [
    ['wall', 'ms', ({ wallMs }) => wallMs],
    ['reports', 'calls', ({ calls }) => calls],
    ['manager', 'ms of CPU', ({ manager }) => sum(manager.values())],
    ['workers', 'ms of CPU', ({ workers }) => sum(workers.values())],
  ];

async function measureRow(row: Row, rounds: number): Promise<Map<string, Start[]>> {
  const { workers, tasks: replicas, isSlow } = row;
  using undo = new Undo();
  const clusters: (readonly [string, Cluster])[] = [];
  for (const { side, threads, checkout } of row.variants) {
    const place = { directory: scratch(undo), host: '127.0.0.1', port: 0 };
    const manager = await SkeinManager.start({ ...place, undo, checkout, watchTurns: false });
    clusters.push([side, await joinWorkers(manager, { workers, threads }, undo)]);
  }
  const service = { name: 'web', replicas, isSlow };
  // Warm each cluster up with an untimed start.
  await Promise.all(clusters.map(([, cluster]) => measureStart(cluster, service)));
  const starts = new Map<string, Start[]>();
  for (let round = 0; round < rounds; round += 1) {
    for (const [side, cluster] of round % 2 === 0 ? clusters : clusters.toReversed())
      starts.getOrInsert(side, []).push(await measureStart(cluster, service));
  }
  return starts;
}

function report(session: Session, row: Row, starts: ReadonlyMap<string, readonly Start[]>): void {
  const workers = `${row.workers} real worker${row.workers === 1 ? '' : 's'}`;
  const scenario = `${row.tasks} ${row.isSlow ? 'slow' : 'instant'} starts on ${workers}`;
  const record = (side: string, metric: string, unit: string, samples: readonly number[]): void =>
    session.record({ scenario, side, metric, unit, better: 'less' }, samples);
  const own = starts.get(SKEIN.side) ?? [];
  for (const [side, rounds] of starts) {
    for (const [metric, unit, of] of FIGURES) record(side, metric, unit, rounds.map(of));
    for (const part of ['manager', 'workers'] as const) {
      const used = rounds.map((each) => ({
        threadsMs: each[part],
        cpuMs: sum(each[part].values()),
      }));
      for (const thread of threadsOf(used)) {
        const shares = used.map((each) => percentOf(each, thread));
        record(side, part, `% ${thread}`, shares);
      }
    }
    if (rounds === own) continue;
    for (const [metric, , of] of FIGURES)
      record(`skein / ${side}`, metric, 'x', ratios(own.map(of), rounds.map(of)));
  }
}

async function run(session: Session): Promise<void> {
  const text = { type: 'string' } as const;
  const options = { rows: text, tasks: text, rounds: text, base: text };
  const flags = parseFlags({ args: [...session.args], options });
  const names = select('rows', flags.rows ?? 'starts,threads', ['starts', 'threads']);
  const rounds = count('rounds', flags.rounds) ?? session.pick({ tiny: 1, short: 3, full: 7 });
  const tasks = count('tasks', flags.tasks) ?? (session.size === 'tiny' ? 6 : undefined);
  using undo = new Undo();
  const bases: Variant[] = [];
  if (flags.base !== undefined) {
    const { checkout } = extractBase(join(import.meta.dirname, '..'), flags.base, undo);
    bases.push({ ...SKEIN, side: 'base', checkout });
  }
  for (const usual of names.map((name) => ROWS[name])) {
    const row = { ...usual, tasks: tasks ?? usual.tasks, variants: [...usual.variants, ...bases] };
    report(session, row, await measureRow(row, rounds));
  }
}

export const bench: Bench = {
  about: "real workers on the simulated executor: their calls, and each thread's CPU time",
  run,
};
