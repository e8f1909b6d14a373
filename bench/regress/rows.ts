/** The work that `regress` compares, taken from the benchmarks `tasks` and `sessions`. */
import assert from 'node:assert/strict';
import type { Session } from '../kit/bench.ts';
import { CannotRun } from '../kit/cannot-run.ts';
import { median } from '../kit/stats.ts';
import { restart } from '../sessions.ts';
import { startCluster } from '../sessions/cluster.ts';
import { HEADLINE, type Plan, scenarioOf, type ShapeName } from '../tasks/plan.ts';
import { SHAPES } from '../tasks/shapes.ts';
import { type Cleanup, skeinSide } from '../tasks/sides.ts';

export const ROWS = [
  'networked',
  'many',
  'stacks',
  'update',
  'serial',
  'drain',
  'managers',
  'batched',
  'each',
  'assign',
  'reconnect',
] as const;
export type RowName = (typeof ROWS)[number];

export type Sizes = {
  readonly workers: number;
  /** Nodes and tasks, such as `1000x100000`. */
  readonly shape: string;
  readonly tasks: number;
  readonly isTiny: boolean;
};

/** Wall time and CPU time, in seconds. */
export type Cost = { readonly time: number; readonly cpu: number };

export type Row = {
  readonly scenario: string;
  /** Prepares one version, and returns the function that measures a round of it. */
  readonly open: (checkout: string, cleanup: Cleanup) => Promise<() => Promise<Cost>>;
};

const reconnect = ({ workers }: Sizes): Row => ({
  scenario: `${workers} workers reconnect to a manager that was killed`,
  open: async (checkout, cleanup) => {
    const figures = new Map<string, number>();
    const record: Session['record'] = ({ metric, unit }, samples) =>
      void figures.set(`${metric}, ${unit}`, median(samples));
    const figure = (name: string): number =>
      figures.get(name) ?? assert.fail(`no figure "${name}"`);
    const plan = { workers, processes: workers > 1000 ? 2 : 1, watchMs: 0, endings: [], checkout };
    const { cluster, first } = await startCluster({ record }, plan, cleanup);
    let manager = first;
    cleanup.stack.defer(() => manager.stop('SIGKILL'));
    return async () => {
      manager = await restart(cluster, manager, 'kill');
      return { time: figure('back, ms since it started') / 1000, cpu: figure('cpu, s') };
    };
  },
});

/**
 * A row that times one shape of the `tasks` benchmark. Its CPU time covers all of the manager's
 * threads.
 */
const starts = (shape: ShapeName, plan: Plan, tasks: number, isTiny: boolean): Row => ({
  scenario: scenarioOf(shape, { ...plan, tasks }),
  open: async (checkout, cleanup) => {
    const side = await skeinSide(plan, cleanup, { checkout });
    // Warm the manager up with an untimed round.
    if (!isTiny) await SHAPES[shape](side, Math.min(tasks, 5000));
    return async () => {
      const [measured = assert.fail('nothing was measured')] = await SHAPES[shape](side, tasks);
      return { time: measured.deliveredMs / 1000, cpu: measured.cpuMs / 1000 };
    };
  },
});

export function rowsOf(sizes: Sizes): Readonly<Record<RowName, Row>> {
  const { tasks, shape, isTiny } = sizes;
  const networked = { ...HEADLINE, ...(isTiny && { workers: 2, replicas: 2 }) };
  const plain = { ...networked, like: 'docker', network: false } as const;
  const [, workers, all] = /^(\d+)x(\d+)$/.exec(shape) ?? [];
  if (all === undefined)
    throw new CannotRun(`--shape takes WORKERSxTASKS, such as 1000x100000, not "${shape}"`);
  const large: Plan = {
    ...plain,
    report: 'last',
    workers: Number(workers),
    processes: isTiny ? 1 : 2,
  };
  return {
    networked: starts('one', networked, tasks, isTiny),
    many: starts('many', networked, tasks, isTiny),
    stacks: starts('stacks', networked, Math.ceil(tasks / 2), isTiny),
    update: starts('update', networked, tasks, isTiny),
    serial: starts('update', { ...networked, parallelism: 1 }, networked.workers, isTiny),
    drain: starts('drain', networked, tasks, isTiny),
    managers: starts('one', { ...networked, managers: 3 }, tasks, isTiny),
    batched: starts('one', plain, tasks, isTiny),
    each: starts('one', { ...plain, report: 'each' }, tasks, isTiny),
    assign: starts('one', large, Number(all), isTiny),
    reconnect: reconnect(sizes),
  };
}
