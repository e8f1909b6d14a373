/** What the benchmarks of task assignment run, and the flags that they share. */
import { REPORT_MODES, type ReportMode, type WorkerKind } from '../crowd/messages.ts';
import { CannotRun } from '../kit/cannot-run.ts';
import { count, parseFlags, select } from '../kit/flags.ts';

export const SHAPE_NAMES = [
  'one',
  'slow',
  'grow',
  'many',
  'stacks',
  'apps',
  'update',
  'both',
  'restart',
  'zero',
  'churn',
  'drain',
  'loss',
  'failover',
] as const;
export type ShapeName = (typeof SHAPE_NAMES)[number];
/** The workloads with a network for each stack. */
export const STACK_SHAPES: readonly ShapeName[] = ['stacks', 'apps'];

/**
 * Describes a run: the cluster that each compared manager gets, and the workloads (*shapes*) that
 * it runs.
 */
export type Plan = {
  /** The task counts. Each workload runs at each of these sizes. */
  readonly tasks: readonly number[];
  readonly workers: number;
  /** Managers in each Skein cluster. */
  readonly managers: number;
  /** Limits the leader to this percentage of a core while it is measured. */
  readonly cpuPercent?: number | undefined;
  /** Tasks that an update replaces at a time. Default: a tenth. */
  readonly parallelism?: number | undefined;
  /** The number of processes that run the simulated workers. */
  readonly processes: number;
  readonly like: WorkerKind;
  readonly report: ReportMode;
  /** Whether services have a network and a published port. */
  readonly network: boolean;
  readonly shapes: readonly ShapeName[];
  /** The number of rounds, not counting a new manager's first, which is reported separately. */
  readonly rounds: number;
  /** The workloads that run only one round. */
  readonly once: readonly ShapeName[];
  /** The replicas of each service. Default: 50 in `many`, and 5 in `stacks` and `apps`. */
  readonly replicas?: number | undefined;
  /** How many services the workload `one` creates, each once the previous one runs. */
  readonly creates: number;
  /**
   * Whether Docker's manager, and the minimal fake manager (`floor`), are measured beside Skein's.
   */
  readonly docker: boolean;
  readonly floor: boolean;
  /**
   * Also measures a manager that runs placement and the allocator on its main thread (`inline`).
   */
  readonly inline?: boolean | undefined;
  /** A commit whose manager is measured too, under the name `base`. */
  readonly base?: string | undefined;
  /** Adds the figures from inside Skein's manager, which cost its main thread some 3 %. */
  readonly detail: boolean;
  /** Directory for CPU profiles of the manager's threads. */
  readonly profile?: string | undefined;
};

export const HEADLINE: Plan = {
  tasks: [5000],
  workers: 50,
  managers: 1,
  processes: 1,
  like: 'skein',
  report: 'batched',
  network: true,
  shapes: ['one'],
  rounds: 3,
  once: ['loss', 'failover'],
  creates: 1,
  docker: false,
  floor: false,
  detail: false,
};

/**
 * The lowest allowed CPU limit. Below it, a busy manager cannot be distinguished from an idle one.
 */
const CPU_PERCENT_MIN = 20;

const text = { type: 'string' } as const;
const flag = { type: 'boolean' } as const;
const OPTIONS = {
  tasks: text,
  workers: text,
  managers: text,
  'cpu-percent': text,
  parallelism: text,
  processes: text,
  like: text,
  report: text,
  network: flag,
  shapes: text,
  rounds: text,
  replicas: text,
  creates: text,
  docker: flag,
  inline: flag,
  base: text,
  detail: flag,
  profile: text,
} as const;

function oneOf<T extends string>(name: string, value: string, all: readonly T[]): T {
  const found = all.find((known) => known === value);
  if (found !== undefined) return found;
  throw new CannotRun(`--${name} takes ${all.join(' or ')}, not "${value}"`);
}

function checkPlan(plan: Plan): void {
  const { shapes, docker, managers, tasks, workers, cpuPercent = 100 } = plan;
  if (!plan.network && shapes.some((name) => STACK_SHAPES.includes(name)))
    throw new CannotRun('stacks have networks; use --shapes many --replicas 5 with --no-network');
  const fault = shapes.find((name) => ['drain', 'loss', 'failover'].includes(name));
  if (docker && (fault !== undefined || managers > 1))
    throw new CannotRun(`${fault ?? '--managers'} is only measured for Skein; use --no-docker`);
  if (fault !== undefined && workers < 2) throw new CannotRun(`${fault} needs at least 2 workers`);
  if (shapes.includes('failover') && (managers < 3 || tasks.length > 1))
    throw new CannotRun('failover needs --managers 3 or more, and one size in --tasks');
  if (cpuPercent < CPU_PERCENT_MIN)
    throw new CannotRun(`--cpu-percent takes at least ${CPU_PERCENT_MIN}`);
}

/** Builds a plan from command-line flags. @throws CannotRun for an invalid flag */
export function planOf(args: readonly string[], defaults: Plan): Plan {
  const flags = parseFlags({ args: [...args], options: OPTIONS, allowNegative: true });
  const { docker = defaults.docker, network = defaults.network, detail = defaults.detail } = flags;
  const like = flags.like ?? (docker ? 'docker' : defaults.like);
  if (docker && like !== 'docker')
    throw new CannotRun("Docker's manager has no feeds for Skein-like workers; use --like docker");
  const number = (name: 'workers' | 'managers' | 'processes' | 'rounds' | 'creates'): number =>
    count(name, flags[name]) ?? defaults[name];
  const plan: Plan = {
    ...defaults,
    tasks: flags.tasks?.split(',').flatMap((size) => count('tasks', size) ?? []) ?? defaults.tasks,
    workers: number('workers'),
    managers: number('managers'),
    cpuPercent: count('cpu-percent', flags['cpu-percent']),
    parallelism: count('parallelism', flags.parallelism) ?? defaults.parallelism,
    processes: number('processes'),
    like: oneOf('like', like, ['skein', 'docker']),
    report: oneOf('report', flags.report ?? defaults.report, REPORT_MODES),
    network,
    shapes: select('shapes', flags.shapes ?? defaults.shapes.join(), SHAPE_NAMES),
    rounds: number('rounds'),
    replicas: count('replicas', flags.replicas) ?? defaults.replicas,
    creates: number('creates'),
    docker,
    inline: flags.inline,
    base: flags.base,
    detail: detail || flags.profile !== undefined,
    profile: flags.profile,
  };
  checkPlan(plan);
  return plan;
}

type Conditions = Omit<Plan, 'tasks'>;

const REPORTS = {
  batched: [],
  engine: ["Docker Engine's reports"],
  each: ['a call for each state'],
  last: ['final states only'],
} as const satisfies Record<ReportMode, readonly string[]>;

/**
 * Describes a plan for a scenario's name: its workers, and whatever else differs from `HEADLINE`.
 */
export const conditionsOf = (plan: Conditions): string =>
  [
    `${plan.workers} ${plan.like === 'skein' ? 'Skein' : 'Docker'}-like workers`,
    ...(plan.network ? [] : ['no network']),
    ...REPORTS[plan.report],
    ...(plan.managers > 1 ? [`${plan.managers} managers`] : []),
    ...(plan.parallelism === undefined ? [] : [`parallelism ${plan.parallelism}`]),
    ...(plan.cpuPercent === undefined ? [] : [`${plan.cpuPercent} % of a core`]),
  ].join(', ');

export const scenarioOf = (shape: string, work: Conditions & { readonly tasks: number }): string =>
  `${shape}: ${work.tasks} tasks, ${conditionsOf(work)}`;
