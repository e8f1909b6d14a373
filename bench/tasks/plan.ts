/** What the benchmarks `tasks`, `compare` and `cluster` run, and the flags that they share. */
import type { ReportMode, WorkerKind } from '../crowd/messages.ts';
import { CannotRun } from '../kit/cannot-run.ts';
import { count, parseFlags, select } from '../kit/flags.ts';

export const SHAPE_NAMES = [
  'one',
  'grow',
  'many',
  'update',
  'restart',
  'zero',
  'churn',
  'loss',
] as const;
export type ShapeName = (typeof SHAPE_NAMES)[number];

/** One cluster for each manager, and the work that it does. */
export type Plan = {
  /** Each shape runs at each of these sizes. */
  readonly tasks: readonly number[];
  readonly workers: number;
  /** Processes of the workers. */
  readonly processes: number;
  readonly like: WorkerKind;
  readonly report: ReportMode;
  /** Whether services have a network and a published port. */
  readonly network: boolean;
  readonly shapes: readonly ShapeName[];
  /** Not counting a new manager's first round, which is reported apart. */
  readonly rounds: number;
  /** Shapes that run one round only. */
  readonly once: readonly ShapeName[];
  /** Of each service of the shape `many`. */
  readonly replicas: number;
  /** Services that the shape `one` creates, each when the last one runs. */
  readonly creates: number;
  /** The managers beside Skein's. */
  readonly docker: boolean;
  readonly floor: boolean;
  /** A commit whose manager runs as the side `base`. */
  readonly base?: string | undefined;
  /** Adds the figures from inside Skein's manager, which cost its main thread some 3 %. */
  readonly detail: boolean;
  /** Directory for CPU profiles of the manager's threads. */
  readonly profile?: string | undefined;
};

export const HEADLINE: Plan = {
  tasks: [5000],
  workers: 50,
  processes: 1,
  like: 'skein',
  report: 'last',
  network: true,
  shapes: ['one'],
  rounds: 3,
  once: ['loss'],
  replicas: 50,
  creates: 1,
  docker: false,
  floor: false,
  detail: false,
};

const text = { type: 'string' } as const;
const flag = { type: 'boolean' } as const;
const OPTIONS = {
  tasks: text,
  workers: text,
  processes: text,
  like: text,
  report: text,
  network: flag,
  shapes: text,
  rounds: text,
  replicas: text,
  creates: text,
  docker: flag,
  base: text,
  detail: flag,
  profile: text,
} as const;

function oneOf<T extends string>(name: string, value: string, all: readonly T[]): T {
  const found = all.find((known) => known === value);
  if (found !== undefined) return found;
  throw new CannotRun(`--${name} takes ${all.join(' or ')}, not "${value}"`);
}

/** The plan of a command line. @throws CannotRun for an invalid flag */
export function planOf(args: readonly string[], defaults: Plan): Plan {
  const flags = parseFlags({ args: [...args], options: OPTIONS, allowNegative: true });
  const { docker = defaults.docker, network = defaults.network, detail = defaults.detail } = flags;
  const like = flags.like ?? (docker ? 'docker' : defaults.like);
  if (docker && like !== 'docker')
    throw new CannotRun("Docker's manager has no feeds for Skein-like workers; use --like docker");
  const number = (name: 'workers' | 'processes' | 'rounds' | 'replicas' | 'creates'): number =>
    count(name, flags[name]) ?? defaults[name];
  return {
    ...defaults,
    tasks: flags.tasks?.split(',').flatMap((size) => count('tasks', size) ?? []) ?? defaults.tasks,
    workers: number('workers'),
    processes: number('processes'),
    like: oneOf('like', like, ['skein', 'docker']),
    report: oneOf('report', flags.report ?? defaults.report, ['last', 'each']),
    network,
    shapes: select('shapes', flags.shapes ?? defaults.shapes.join(), SHAPE_NAMES),
    rounds: number('rounds'),
    replicas: number('replicas'),
    creates: number('creates'),
    docker,
    base: flags.base,
    detail: detail || flags.profile !== undefined,
    profile: flags.profile,
  };
}

export type Work = Pick<Plan, 'workers' | 'like' | 'report' | 'network'> & {
  readonly tasks: number;
};

export const scenarioOf = (shape: string, work: Work): string =>
  [
    `${shape}: ${work.tasks} tasks`,
    `${work.workers} ${work.like === 'skein' ? 'Skein' : 'Docker'}-like workers`,
    ...(work.network ? [] : ['no network']),
    ...(work.report === 'each' ? ['a call for each state'] : []),
  ].join(', ');
