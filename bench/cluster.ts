/**
 * Large clusters, with figures from inside the manager: up to a million tasks and 5,000 workers. Its workers are
 * Docker-like and its services have no network, unless the flags, which are those of `tasks`, say otherwise.
 *
 *     npm run bench -- cluster --full
 *     npm run bench -- cluster -- --tasks 20000 --workers 50 --report each --shapes one,update
 */
import type { Bench } from './kit/bench.ts';
import { HEADLINE, type Plan, planOf, SHAPE_NAMES } from './tasks/plan.ts';
import { play } from './tasks/play.ts';

const SHAPES = SHAPE_NAMES.filter((name) => !['slow', 'both', 'drain', 'failover'].includes(name));
const UP: Plan = {
  ...HEADLINE,
  report: 'last',
  like: 'docker',
  network: false,
  detail: true,
  replicas: 1,
};
const ALL: Plan = { ...UP, report: 'each', shapes: SHAPES.filter((name) => name !== 'grow') };
const GROW: Plan = { ...UP, shapes: ['grow'], workers: 1000, processes: 2 };

const ofWorkers = (plan: Plan): readonly Plan[] =>
  [10, 100, 1000, 5000].map((workers) => ({
    ...plan,
    workers,
    processes: workers < 1000 ? 1 : 2,
    rounds: 2,
  }));

const PLANS: Readonly<Record<'tiny' | 'short' | 'full', readonly Plan[]>> = {
  tiny: [{ ...ALL, tasks: [60], workers: 10, shapes: SHAPES, once: SHAPES }],
  short: [
    { ...ALL, tasks: [2000] },
    { ...UP, tasks: [100_000], workers: 1000, processes: 2, rounds: 2 },
  ],
  full: [
    { ...ALL, rounds: 2 },
    { ...ALL, rounds: 2, report: 'last' },
    // Checks that the cost per task stays constant from a thousand tasks to a million, and from few
    // workers to many.
    { ...GROW, tasks: [1000], creates: 20 },
    { ...GROW, tasks: [10_000], creates: 2 },
    { ...GROW, tasks: [100_000], rounds: 2 },
    { ...GROW, tasks: [1_000_000], once: ['grow'] },
    ...ofWorkers({ ...UP, tasks: [50_000] }),
    ...ofWorkers({ ...UP, tasks: [10_000], report: 'each' }),
  ],
};

export const bench: Bench = {
  about: 'large clusters in detail: create, update, scale, churn and loss on simulated workers',
  async run(session) {
    const { args } = session;
    const own = args.length > 0 && planOf(args, { ...ALL, tasks: [1000], rounds: 1 });
    for (const plan of own ? [own] : session.pick(PLANS)) await play(session, plan);
  },
};
