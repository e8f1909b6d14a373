/** The rows of the `million` benchmark. Each gets a new cluster, and leaves its services in it. */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { RESTART } from '../../src/main/orchestration/leader/services/core/restart.ts';
import { clockMs } from '../crowd/messages.ts';
import { deployStack, tasksOf } from '../deploy/stacks.ts';
import { untilAtRest } from '../support/process-stat.ts';
import type { SkeinManager } from '../support/skein-manager.ts';
import type { ServiceShape } from '../support/specs.ts';
import { sentBytes } from '../tasks/figures.ts';
import { measure, poll, TIMEOUT_MS } from '../tasks/measure.ts';
import { createAll, untilStarted } from '../tasks/shapes.ts';
import type { Side } from '../tasks/sides.ts';
import { inStacks } from '../tasks/stacks.ts';

export type Size = {
  readonly services: number;
  readonly replicas: number;
  readonly workers: number;
};

export type Cluster = Side & {
  readonly manager: SkeinManager;
  readonly size: Size;
  /** Stops the managers when the row ends. */
  readonly stack: AsyncDisposableStack;
  /** Sets the name of the current phase, for the progress lines. */
  readonly begin: (work: string) => void;
};

export type Figure = readonly [work: string, metric: string, unit: string, value: number];

const DEPLOYED_SERVICES = 10;
const DEFAULT_HEARTBEAT_MS = 5000;
const FIRST_PORT = 10_000;

async function secondsOf(act: () => Promise<unknown>): Promise<number> {
  const fromMs = clockMs();
  await act();
  return (clockMs() - fromMs) / 1000;
}

async function timed(
  cluster: Cluster,
  work: string,
  act: () => Promise<unknown>,
): Promise<Figure[]> {
  const { stat } = cluster.manager;
  await untilAtRest(stat);
  cluster.begin(work);
  const before = stat.cpuSeconds();
  const seconds = await secondsOf(act);
  return [
    [work, 'time', 's', seconds],
    [work, 'CPU', 's', stat.cpuSeconds() - before],
  ];
}

const servicesOf = ({ services, replicas }: Size): ServiceShape[] =>
  Array.from({ length: services }, (_, i) => ({ name: `web${i}`, replicas }));

export async function create(
  cluster: Cluster,
  services = servicesOf(cluster.size),
): Promise<Figure[]> {
  const tasks = cluster.size.services * cluster.size.replicas;
  const hasManyNetworks = services.every(({ stack }) => stack?.port === undefined);
  const expected = { running: tasks, isEven: true, hasManyNetworks };
  const shape = 'creation';
  cluster.begin(shape);
  const { wallMs, cpuMs, peakBytes, traffic } = await measure(
    cluster,
    { shape, tasks, expected },
    async () => {
      await createAll(cluster, services);
      await untilStarted(cluster, tasks);
    },
  );
  const { anonymous } = cluster.manager.stat.proportionalBytes();
  return [
    [shape, 'time', 's', wallMs / 1000],
    [shape, 'CPU', 's', cpuMs / 1000],
    [shape, 'peak memory', 'MiB', peakBytes / 2 ** 20],
    [shape, 'private memory afterwards', 'MiB', anonymous / 2 ** 20],
    [shape, 'sent to workers', 'MB', sentBytes({ traffic }) / 1e6],
    ...(cluster.networkId === undefined ? [] : (['networks', 'ports'] as const)).map(
      (feed): Figure => [shape, `of that, for ${feed}`, 'MB', sentBytes({ traffic }, [feed]) / 1e6],
    ),
  ];
}

async function list({ manager }: Cluster): Promise<number> {
  const [, ...lines] = (await manager.command('service', 'ls')).trimEnd().split('\n');
  return lines.length;
}

const NONE_REPLACED = 'no task was stopped or replaced after the kill';

/** Kills the leader, and waits until all workers have a session with its successor. */
async function kill(cluster: Cluster, next: () => Promise<SkeinManager>): Promise<Figure[]> {
  const { manager, crowd, size } = cluster;
  const work = 'return after a kill';
  assert(await manager.leads(), 'the leader has changed before it was killed');
  const before = await manager.counts();
  // Restore the default heartbeat period: a new leader's wait for workers depends on it, so a long
  // one would hide replaced tasks.
  await manager.setHeartbeat(DEFAULT_HEARTBEAT_MS);
  await crowd.reset();
  cluster.begin(work);
  const fromMs = clockMs();
  await manager.stop('SIGKILL');
  const successor = await next();
  const backMs = await crowd.until(
    'all workers reconnect',
    TIMEOUT_MS,
    ({ opened, sessions }) => opened >= size.workers && sessions === size.workers,
  );
  await poll('all nodes are ready', async () => (await successor.read()).readyNodes > size.workers);
  assert.deepEqual(await successor.counts(), before, 'stored and running tasks');
  const { assigned, ended, removed } = crowd.counts;
  assert.equal(assigned + ended + removed, 0, 'tasks that were replaced');
  return [[work, 'time', 's', (backMs - fromMs) / 1000]];
}

async function million(cluster: Cluster): Promise<Figure[]> {
  const { manager, size, stack } = cluster;
  const figures = [
    ...(await create(cluster)),
    ...(await timed(cluster, 'service ls', async () =>
      assert.equal(await list(cluster), size.services, 'listed services'),
    )),
    ...(await timed(cluster, 'deploy of ten services', () =>
      deployStack(cluster, 'small', DEPLOYED_SERVICES),
    )),
  ];
  const tasks = size.services * size.replicas + tasksOf(DEPLOYED_SERVICES);
  await poll('all tasks run', async () => (await manager.counts()).running === tasks);
  const restart = async (): Promise<SkeinManager> =>
    stack.adopt(await manager.restart(), (next) => next.stop('SIGKILL'));
  return [...figures, ...(await kill(cluster, restart))];
}

/** Times small requests that are sent when a quarter of a large creation is done. */
async function busy(cluster: Cluster): Promise<Figure[]> {
  const { manager, crowd, size } = cluster;
  const untilRunning = (id: string, except: readonly string[] = []): Promise<void> =>
    poll('a new task runs', async () =>
      (await manager.runningOf(id)).some((task) => !except.includes(task)),
    );
  cluster.begin('a first service');
  const crashing = await manager.create({ name: 'crashing', replicas: 1 });
  await untilRunning(crashing);
  const old = await manager.runningOf(crashing);
  // Wait, because a younger task would get the minimum restart delay of a crash loop.
  await sleep(RESTART.steadyMs);
  const requests = {
    'small service': async () => untilRunning(await manager.create({ name: 'small', replicas: 1 })),
    replacement: () => crowd.crash(crashing).then(() => untilRunning(crashing, old)),
    'service ls': () => list(cluster),
  };
  const tasks = size.services * size.replicas;
  const meanwhile = async (): Promise<Figure[]> => {
    await untilStarted(cluster, tasks / 4);
    const figures = Object.entries(requests).map(async ([work, act]): Promise<Figure> => [
      work,
      'time',
      's',
      await secondsOf(act),
    ]);
    return await Promise.all(figures);
  };
  const large = async (): Promise<void> => {
    await createAll(cluster, servicesOf(size));
    await poll('all tasks run', async () => (await manager.counts()).running >= tasks + 2);
  };
  cluster.begin('creation');
  const [figures, seconds] = await Promise.all([meanwhile(), secondsOf(large)]);
  return [...figures, ['creation', 'time', 's', seconds]];
}

/** Each stack of five services has a network of its own, and publishes no port. */
export async function createOnStackNetworks(cluster: Cluster): Promise<Figure[]> {
  const { services } = await inStacks(cluster.manager, servicesOf(cluster.size));
  return await create(cluster, services);
}

/** All services share one network, and each publishes a port. */
export function createOnOneNetwork(cluster: Cluster): Promise<Figure[]> {
  const { networkId, size } = cluster;
  assert(networkId !== undefined, 'the cluster has no network');
  const services = servicesOf(size).map((service, i) => {
    return { ...service, stack: { networkId, port: FIRST_PORT + i } };
  });
  return create(cluster, services);
}

async function failover(cluster: Cluster): Promise<Figure[]> {
  const [follower] = cluster.followers;
  assert(follower !== undefined, 'a failover needs followers');
  return [...(await create(cluster)), ...(await kill(cluster, () => Promise.resolve(follower)))];
}

export type Row = {
  readonly size: Size;
  readonly managers: number;
  readonly hasNetworks?: boolean;
  /** What `run` asserts, for the line under the row's table. */
  readonly checked?: string;
  readonly run: (cluster: Cluster) => Promise<Figure[]>;
};

const TENTH: Size = { services: 100, replicas: 1000, workers: 500 };

export const ROW_NAMES = ['million', 'busy', 'networks', 'failover'] as const;

export const ROWS: Readonly<Record<(typeof ROW_NAMES)[number], Row>> = {
  million: {
    size: { services: 1000, replicas: 1000, workers: 5000 },
    managers: 1,
    checked: NONE_REPLACED,
    run: million,
  },
  busy: { size: TENTH, managers: 1, run: busy },
  networks: {
    size: { services: 5000, replicas: 2, workers: 50 },
    managers: 1,
    hasNetworks: true,
    run: createOnStackNetworks,
  },
  failover: { size: TENTH, managers: 3, checked: NONE_REPLACED, run: failover },
};
