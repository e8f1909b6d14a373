/** The suite's performance goals: a row for each, with the command that measures it. */
import { PEER_TARGETS } from '../peers/targets.ts';
import { VOLUME_TARGETS } from '../volumes/targets.ts';
import type { Goal, GoalRow, Label } from './bench.ts';

function placement(): GoalRow[] {
  const work = 'placement core, every scenario: decisions a second of processor time';
  const goal = { atLeast: 2e6 };
  const from = { bench: 'placement', scenario: /./, side: 'engine', metric: 'cpu' };
  const unit = 'decisions/s';
  return [{ work, goal, ...from, unit, figures: 2, command: 'placement --full' }];
}

const SKEIN_LIKE = '5000 tasks, 50 Skein-like workers';
const DOCKER_LIKE = '5000 tasks, 50 Docker-like workers';
const exactly = (scenario: string): RegExp => new RegExp(`^${scenario}$`);

function networked(): GoalRow[] {
  const from = { bench: 'tasks', scenario: exactly(`one service: ${SKEIN_LIKE}`), unit: 'x' };
  const work = '5,000 networked tasks, Skein-like workers';
  return [
    {
      ...from,
      work: `${work}: the main thread's CPU over that of c30df389`,
      side: 'skein / base',
      metric: 'main',
      goal: { atMost: 0.2 },
      command: 'tasks -- --base c30df389',
    },
    {
      ...from,
      work: `${work}: bytes sent`,
      side: 'skein',
      metric: 'sent',
      unit: 'MB',
      goal: { atMost: 50 },
      command: 'tasks',
    },
    ...Object.entries({ cpu: 'CPU', sent: 'bytes sent' }).map(([metric, what]) => ({
      ...from,
      work: `ten times the networked tasks on the same 50 workers: ${what}`,
      side: 'tenfold / this',
      metric,
      goal: { atMost: 12 },
      command: 'tasks -- --tasks 5000,50000',
    })),
    {
      ...from,
      work: "one task restarts among 5,000: the feeds' bytes to a node",
      scenario: exactly(`one task restarts: ${SKEIN_LIKE}`),
      side: 'skein',
      metric: 'to a node',
      unit: 'bytes of all feeds',
      goal: { atMost: 1023 },
      command: 'tasks -- --shapes restart',
    },
  ];
}

function besideDocker(): GoalRow[] {
  const from = (more: string, flags: string) => ({
    bench: 'compare',
    scenario: exactly(`one service: ${DOCKER_LIKE}${more}`),
    unit: 'x',
    command: `compare -- --tasks 5000${flags}`,
  });
  const docker = (more: string, flags: string, goals: Record<string, number>): GoalRow[] =>
    Object.entries(goals).map(([metric, atLeast]) => ({
      ...from(more, flags),
      work: `${DOCKER_LIKE}${more}: Docker's ${metric === 'cpu' ? 'CPU' : 'time'} over Skein's`,
      side: 'docker / skein',
      metric,
      goal: { atLeast },
    }));
  const each = [', no network, a call for each state', ' --no-network --report each'] as const;
  return [
    ...docker('', '', { wall: 10, cpu: 25 }),
    ...docker(', no network', ' --no-network', { wall: 7, cpu: 25 }),
    ...docker(...each, { cpu: 8 }),
    {
      ...from(...each),
      work: `${DOCKER_LIKE}${each[0]}: Skein's time over an empty manager's`,
      side: 'skein / floor',
      metric: 'wall',
      goal: { atMost: 1.5 },
    },
  ];
}

function smallStacks(): GoalRow[] {
  /** The most that Skein may need, as a share of Docker's figure. */
  const shares = {
    skein: { wall: 0.35, cpu: 0.12 },
    "skein, Docker's workers": { wall: 0.5, cpu: 0.15 },
  };
  return Object.entries(shares).flatMap(([side, byMetric]) =>
    Object.entries(byMetric).map(([metric, share]) => ({
      work: `500 services on 100 networks: Docker's ${metric === 'cpu' ? 'CPU' : 'time'} over that of ${side}`,
      goal: { atLeast: 1 / share },
      bench: 'headline',
      scenario: exactly('small stacks, 2,500 tasks on 20 workers'),
      side: `docker / ${side}`,
      metric,
      unit: 'x',
      command: 'headline -- --shapes stacks --rounds 3',
    })),
  );
}

const manyNetworksRow = (side: string, metric: string, unit: string, atMost: number): GoalRow => ({
  work: `100,000 tasks in 10,000 services on 2,000 networks: ${metric}, ${side}`,
  goal: { atMost },
  bench: 'million',
  scenario: exactly('networks, 10000 services of 10 on 500 workers: creation'),
  side,
  metric,
  unit,
  command:
    'million -- --rows networks --services 10000 --replicas 10 --workers 500 --base eb607663',
});

function manyNetworks(): GoalRow[] {
  return [
    manyNetworksRow('skein / base', 'time', 'x', 1 / 3),
    manyNetworksRow('skein', 'sent to workers', 'MB', 1000),
    manyNetworksRow('skein', 'peak memory', 'MiB', 2048),
  ];
}

function aSmallDeploy(): GoalRow {
  return {
    work: "a small deploy beside ten times the services: the manager's CPU",
    goal: { atMost: 2 },
    bench: 'deploy',
    scenario: /^stack deploy beside 100 services/,
    side: 'tenfold / this',
    metric: 'cpu',
    unit: 'x',
    command: 'deploy',
  };
}

function aLargeCluster(): GoalRow {
  return {
    work: "100,000 tasks on 1,000 workers: the main thread's CPU over that of c30df389",
    goal: { atMost: 0.8 },
    bench: 'cluster',
    scenario: exactly(
      'one service: 100000 tasks, 1000 Docker-like workers, no network, final states only',
    ),
    side: 'skein / base',
    metric: 'main',
    unit: 'x',
    command: 'cluster -- --tasks 100000 --workers 1000 --report last --shapes one --base c30df389',
  };
}

function aMillion(): GoalRow[] {
  const from = {
    bench: 'cluster',
    scenario:
      /^one service: 1000000 tasks, 1000 Docker-like workers, no network, final states only(?:, first round)?$/,
    command: 'cluster -- --tasks 1000000 --workers 1000 --processes 2 --report last --shapes one',
  };
  const work = 'a million tasks RUNNING on 1,000 workers';
  return [
    { ...from, work: `${work}: wall time`, metric: 'wall', unit: 'ms', goal: { atMost: 180_000 } },
    {
      ...from,
      work: `${work}: memory in all, the manager's and the workers'`,
      metric: 'peak',
      plus: 'crowd peak',
      unit: 'MiB',
      goal: { atMost: 8192 },
    },
    {
      ...from,
      work: `${work}: a task in the store`,
      metric: 'store',
      unit: 'bytes a task',
      goal: { atMost: 1024 },
    },
    {
      ...from,
      work: `${work}: longest main-thread turn`,
      metric: 'turn',
      unit: 'ms of CPU, longest',
      goal: { atMost: 50 },
    },
    {
      work: 'a million tasks in the store alone: a task',
      bench: 'store',
      scenario: /^1000000 tasks/,
      side: 'task',
      metric: 'memory',
      unit: 'bytes each',
      goal: { atMost: 1024 },
      command: 'store -- 1000000',
    },
  ];
}

function flatness(): GoalRow[] {
  const from = {
    bench: 'cluster',
    metric: 'cpu',
    unit: 'us a task',
    judge: 'spread',
    goal: { atMost: 1.3 },
    command: 'cluster --full',
  } as const;
  return [
    {
      ...from,
      work: 'cost a task, from none to 1k to 1M on 1,000 workers: dearest over cheapest',
      scenario: /^one service: 10+ tasks, 1000 Docker-like workers, no network, final states only$/,
      figures: 4,
    },
    {
      ...from,
      work: 'cost a task of 10,000 more beside 1k to 1M, on 1,000 workers: dearest over cheapest',
      scenario:
        /^more beside them: 10+ tasks, 1000 Docker-like workers, no network, final states only$/,
      figures: 4,
    },
    {
      ...from,
      work: 'cost a task that is reported in batches, 10 to 5,000 workers: dearest over cheapest',
      scenario:
        /^one service: 50000 tasks, \d+ Docker-like workers, no network, final states only$/,
      figures: 4,
    },
    {
      ...from,
      work: 'cost a task that is reported as a stock engine does, 10 to 5,000 workers: dearest over cheapest',
      scenario:
        /^one service: 10000 tasks, \d+ Docker-like workers, no network, a call for each state$/,
      figures: 4,
    },
  ];
}

function sessions(): GoalRow[] {
  const from = { bench: 'sessions', command: 'sessions -- --workers 5000' };
  const idle = { ...from, scenario: /^5000 workers, heartbeats only$/ };
  const work = '5,000 workers by mutual TLS, heartbeats only';
  return [
    {
      ...idle,
      work: `${work}: the manager's CPU`,
      metric: 'cpu',
      unit: 'cores',
      goal: { atMost: 0.5 },
    },
    {
      ...idle,
      work: `${work}: its memory`,
      metric: 'peak',
      unit: 'MiB, joining too',
      goal: { atMost: 1024 },
    },
    {
      bench: 'sessions',
      work: "a returning worker: the manager's CPU over that of c30df389, named in SKEIN_BASE",
      scenario: /^\d+ workers like skein return$/,
      side: 'skein / base',
      metric: 'cpu',
      unit: 'x',
      goal: { atMost: 0.7 },
      command: 'sessions -- --returns 5 --workers 500 --processes 1',
    },
  ];
}

function commits(): GoalRow[] {
  const work = "commit latency, one client: times the disk's own synced write";
  const from = { bench: 'log', scenario: /^1 manager, 1 in flight$/, metric: 'ratio' };
  const unit = 'x fdatasync';
  return [{ work, ...from, unit, goal: { atMost: 2 }, command: 'log' }];
}

function startup(): GoalRow[] {
  const from = { bench: 'startup', scenario: /./, metric: 'wall', unit: 'ms' };
  return [
    { variant: 'from the file', atMost: 120 },
    { variant: 'from source', atMost: 300 },
  ].map(({ variant, atMost }) => {
    const side = `skein service ls, ${variant}`;
    return { work: side, ...from, side, goal: { atMost }, command: 'startup' };
  });
}

function dockerApi(): GoalRow[] {
  const from = { bench: 'docker-api', figures: 2, command: 'docker-api' };
  return [
    {
      ...from,
      work: "Docker's API: listing 1,000 services and their tasks, dockerd's time over Skein's",
      goal: { atLeast: 1 },
      scenario: /^list 1000 services/,
      side: 'docker / skein',
      metric: 'wall',
      unit: 'x',
    },
    {
      ...from,
      work: "Docker's API: 200 polls a second of a cluster of 20 services",
      goal: { atMost: 0.1 },
      scenario: /^200 polls a second/,
      side: 'skein',
      metric: 'cpu',
      unit: 'cores',
    },
  ];
}

function problems(): GoalRow[] {
  const work = "skein problems with 10,000 tasks: the manager's CPU for one call";
  const from = {
    bench: 'problems',
    scenario: /^10000 tasks, (?!first)/,
    metric: 'cpu',
    unit: 'ms',
  };
  return [{ work, ...from, goal: { atMost: 20 }, figures: 4, command: 'problems' }];
}

/** The HTTPS proxy's goals by scenario, as a ratio to Caddy's work per CPU-second. */
export const EDGE_GOALS: Readonly<Record<string, Goal>> = {
  'HTTP/1.1': { atLeast: 0.8 },
  'HTTP/2': { atLeast: 1.2 },
  'three nodes with a replica on each': { atLeast: 0.7 },
  'large responses': { atLeast: 0.8 },
};

function edge(): GoalRow[] {
  const from = {
    bench: 'edge',
    side: 'skein',
    metric: 'of caddy',
    unit: 'x',
    command: 'edge goals',
  };
  return Object.entries(EDGE_GOALS).map(([scenario, goal]) => ({
    ...from,
    work: `HTTPS proxy, ${scenario}: work per CPU-second, against Caddy`,
    goal,
    scenario: new RegExp(`^${scenario}$`),
  }));
}

export const MEMORY_GOALS_MIB = {
  'idle manager': 130,
  'idle worker': 110,
  'idle companion': 80,
  'manager in use': 170,
} as const;

const PRIVATE_GOALS_MIB = { 'idle manager': 80, 'manager in use': 112 } as const;

function memory(): GoalRow[] {
  const from = { bench: 'memory', scenario: /./, unit: 'MiB', command: 'memory' };
  const rows = (metric: string, what: string, goals: Readonly<Record<string, number>>): GoalRow[] =>
    Object.entries(goals).map(([side, atMost]) => ({
      ...from,
      work: `${what} of the single file: ${side}`,
      side,
      metric,
      goal: { atMost },
    }));
  return [
    ...rows('pss', 'memory (PSS)', MEMORY_GOALS_MIB),
    ...rows('private', 'private memory', PRIVATE_GOALS_MIB),
  ];
}

export const GOALS: readonly GoalRow[] = [
  ...placement(),
  ...networked(),
  ...besideDocker(),
  ...smallStacks(),
  ...manyNetworks(),
  ...PEER_TARGETS,
  aSmallDeploy(),
  aLargeCluster(),
  ...aMillion(),
  ...flatness(),
  ...sessions(),
  ...commits(),
  ...startup(),
  ...dockerApi(),
  ...problems(),
  ...edge(),
  ...memory(),
  ...VOLUME_TARGETS,
];

/** Returns the goal that applies to a single figure, if there is one. */
export const goalOf = ({ scenario, side, metric, unit }: Omit<Label, 'goal'>): Goal | undefined =>
  GOALS.find(
    (row) =>
      ['headline', 'tasks', 'compare', 'cluster', 'deploy'].includes(row.bench) &&
      row.scenario.test(scenario) &&
      (row.side ?? 'skein') === side &&
      row.metric === metric &&
      row.unit === unit &&
      row.judge !== 'spread',
  )?.goal;
