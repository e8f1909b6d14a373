/** The workloads (*shapes*) of the `tasks` benchmark. Each removes its services afterwards. */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { RESTART } from '../../src/main/orchestration/leader/services/core/restart.ts';
import { NodeSpecAvailability } from '../../src/shared/wire/gen/specs.ts';
import type { Holdings } from '../crowd/messages.ts';
import { sum } from '../kit/stats.ts';
import { SkeinManager } from '../support/skein-manager.ts';
import type { ServiceShape } from '../support/specs.ts';
import { measure, type Measured, poll, TIMEOUT_MS } from './measure.ts';
import type { ShapeName } from './plan.ts';
import type { Side } from './sides.ts';
import { asApps, inStacks, STACK_REPLICAS } from './stacks.ts';

/** The number of concurrent calls that create or remove services. */
const CALLS_AT_ONCE = 32;
/** The most tasks that `grow` adds to a cluster that already has some. */
const MORE_TASKS = 10_000;
const PORTS = { first: 10_000, count: 20_000 } as const;

export const ONE = 'one service';

type Shape = (side: Side, tasks: number) => Promise<Measured[]>;

const tenthOf = (count: number): number => Math.max(1, Math.floor(count / 10));

let services = 0;

function newService({ networkId, plan }: Side, replicas: number): ServiceShape {
  services += 1;
  const port = PORTS.first + (services % PORTS.count);
  const stack = networkId === undefined ? undefined : { networkId, port };
  return { name: `web${services}`, replicas, stack, parallelism: plan.parallelism };
}

export const untilStarted = ({ crowd }: Side, count: number): Promise<number> =>
  crowd.until(`${count} tasks start`, TIMEOUT_MS, ({ running }) => running >= count);

async function untilReplaced(side: Side, count: number): Promise<void> {
  await untilStarted(side, count);
  await side.crowd.until('the old tasks end', TIMEOUT_MS, ({ ended }) => ended >= count);
}

const tasksOf = ({ counts }: Holdings): number => sum(counts.values());

async function callForEach<T>(
  all: readonly T[],
  call: (item: T) => Promise<unknown>,
): Promise<void> {
  const left = all.values();
  const callNext = async (): Promise<void> => {
    for (const item of left) await call(item);
  };
  await Promise.all(Array.from({ length: CALLS_AT_ONCE }, callNext));
}

async function clear({ manager, crowd }: Side, ids: readonly string[]): Promise<void> {
  await callForEach(ids, (id) => manager.remove(id));
  await crowd.until('the workers have no tasks', TIMEOUT_MS, ({ held }) => held === 0);
  await poll('no task is stored', async () => (await manager.stored()) === 0);
}

/**
 * Measures creating services, each once the previous one runs, in a cluster with `present` tasks.
 * Adds their IDs to `ids`.
 */
function up(
  side: Side,
  ids: string[],
  { shape = ONE, replicas = 0, times = 1, present = 0, isSlow = false },
): Promise<Measured> {
  const tasks = replicas * times;
  const expected = { running: present + tasks, isEven: true };
  const sinceService = times > 1 || present > 0;
  return measure(side, { shape, tasks, times, sinceService, expected }, async () => {
    for (let time = 1; time <= times; time += 1) {
      ids.push(await side.manager.create({ ...newService(side, replicas), isSlow }));
      await untilStarted(side, replicas * time);
    }
  });
}

const one: Shape = async (side, replicas) => {
  const ids: string[] = [];
  const measured = await up(side, ids, { replicas, times: side.plan.creates });
  await clear(side, ids);
  return [measured];
};

const slow: Shape = async (side, replicas) => {
  const ids: string[] = [];
  const measured = await up(side, ids, { shape: 'starts of 0.3 to 3 s', replicas, isSlow: true });
  await clear(side, ids);
  return [measured];
};

/** Creates a service as `one` does, and then another while the first one's tasks still run. */
const grow: Shape = async (side, replicas) => {
  const repeated = side.plan.creates === 1 ? undefined : await one(side, replicas);
  const ids: string[] = [];
  const first = await up(side, ids, { replicas });
  const more = { replicas: Math.min(MORE_TASKS, 10 * replicas), present: replicas };
  const second = await up(side, ids, { shape: 'more beside them', ...more });
  await clear(side, ids);
  return [...(repeated ?? [first]), second];
};

/** Creates the services, several at a time. Returns their IDs. */
export async function createAll(
  { manager }: Side,
  all: readonly ServiceShape[],
): Promise<string[]> {
  const ids: string[] = [];
  await callForEach(all, async (service) => ids.push(await manager.create(service)));
  return ids;
}

const newServices = (side: Side, tasks: number, replicas: number): ServiceShape[] =>
  Array.from({ length: Math.ceil(tasks / replicas) }, () => newService(side, replicas));

/** Measures creating the services, several at a time, and then removes them. */
async function upAll(side: Side, shape: string, all: readonly ServiceShape[]): Promise<Measured> {
  const tasks = sum(all.map(({ replicas }) => replicas));
  const expected = {
    running: tasks,
    isEven: !all.some(({ hasVolume }) => hasVolume),
    hasManyNetworks: all.some(({ stack }) => stack?.name !== undefined),
  };
  let ids: string[] = [];
  const measured = await measure(side, { shape, tasks, sinceService: true, expected }, async () => {
    ids = await createAll(side, all);
    await untilStarted(side, tasks);
  });
  await clear(side, ids);
  return measured;
}

const many: Shape = async (side, tasks) => {
  const { replicas = 50 } = side.plan;
  return [await upAll(side, `services of ${replicas}`, newServices(side, tasks, replicas))];
};

/** Builds a workload of small stacks. Their networks are created before the measurement. */
const stacks =
  (shape: string, equip = (all: ServiceShape[]) => all): Shape =>
  async (side, tasks) => {
    const { manager, plan } = side;
    const { replicas = STACK_REPLICAS } = plan;
    const created = await inStacks(manager, newServices(side, tasks, replicas));
    const measured = await upAll(side, shape, equip(created.services));
    for (const id of created.networkIds) await manager.removeNetwork(id);
    return [measured];
  };

type Running = { readonly id: string; readonly service: ServiceShape };

async function start(side: Side, tasks: number): Promise<Running> {
  const service = newService(side, tasks);
  await side.crowd.reset();
  const id = await side.manager.create(service);
  await untilStarted(side, tasks);
  await poll('all tasks run', async () => (await side.manager.running()) === tasks);
  return { id, service };
}

/** Builds a workload that starts a service, and measures a change to it. */
const changing =
  (change: (side: Side, running: Running) => Promise<Measured>): Shape =>
  async (side, tasks) => {
    const running = await start(side, tasks);
    const measured = await change(side, running);
    await clear(side, [running.id]);
    return [measured];
  };

function rollOut(side: Side, { id, service }: Running): Promise<Measured> {
  const { replicas: tasks } = service;
  const timed = { shape: 'rolling update', tasks, expected: { running: tasks } };
  return measure(side, timed, async () => {
    await side.manager.update(id, { ...service, version: 2 });
    await untilReplaced(side, tasks);
  });
}

/**
 * Runs the workloads `one` and `update` on the same service, which saves a creation and a removal.
 */
const both: Shape = async (side, tasks) => {
  const service = newService(side, tasks);
  const expected = { running: tasks, isEven: true };
  let id = '';
  const created = await measure(side, { shape: 'creation', tasks, expected }, async () => {
    id = await side.manager.create(service);
    await untilStarted(side, tasks);
  });
  const updated = await rollOut(side, { id, service });
  await clear(side, [id]);
  return [created, updated];
};

const zero = changing((side, { id, service }) => {
  const { manager, crowd } = side;
  return measure(
    side,
    { shape: 'scale to zero', tasks: service.replicas, expected: { running: 0 } },
    async () => {
      await manager.update(id, { ...service, replicas: 0 });
      await crowd.until('all are gone', TIMEOUT_MS, ({ held }) => held === 0);
    },
    async () => (await manager.stored()) === 0,
  );
});

/**
 * Builds a workload in which `partOf(tasks)` tasks exit and are replaced, `times` times in a row.
 */
const exits = (shape: string, times: number, partOf: (tasks: number) => number): Shape =>
  changing(async (side, { service: { replicas } }) => {
    // Wait, because a younger task would get the minimum restart delay of a crash loop.
    await sleep(RESTART.steadyMs);
    const part = partOf(replicas);
    const timed = { shape, tasks: part * times, expected: { running: replicas } };
    return measure(side, timed, async () => {
      for (let time = 1; time <= times; time += 1) {
        await side.crowd.fail(part);
        await untilStarted(side, time * part);
      }
    });
  });

/** A tenth of the workers is drained, and their tasks move to the others. */
const drain = changing(async (side, { service: { replicas } }) => {
  const { manager, crowd, plan } = side;
  assert(manager instanceof SkeinManager, "the shape drain needs Skein's manager");
  const busiest = (await crowd.holdings()).toSorted((a, b) => tasksOf(b) - tasksOf(a));
  const drained = busiest.slice(0, tenthOf(plan.workers));
  const setAll = (availability: NodeSpecAvailability) =>
    Promise.all(drained.map(({ hostname }) => manager.setAvailability(hostname, availability)));
  const tasks = sum(drained.map(tasksOf));
  const timed = { shape: 'drain of a tenth', tasks, expected: { running: replicas } };
  const measured = await measure(side, timed, async () => {
    await setAll(NodeSpecAvailability.DRAIN);
    await untilReplaced(side, tasks);
  });
  await setAll(NodeSpecAvailability.ACTIVE);
  return measured;
});

/**
 * A tenth of the workers is disconnected, and their tasks are replaced once that is noticed. Only
 * `failover` may run after this.
 */
const loss: Shape = async (side, tasks) => {
  const { manager, crowd, plan } = side;
  assert(manager instanceof SkeinManager, "the shape loss needs Skein's manager");
  const { id } = await start(side, tasks);
  let moved = 0;
  const measured = await measure(
    side,
    { shape: 'loss of a tenth', tasks, expected: { running: tasks } },
    async () => {
      await crowd.lose(tenthOf(plan.workers));
      await crowd.until('tasks are lost', TIMEOUT_MS, ({ held }) => held < tasks);
      moved = tasks - crowd.counts.held;
      await untilStarted(side, moved);
    },
    async () => (await manager.read()).running.count === moved,
  );
  // Do not wait for an empty store: the lost workers' tasks stay in it until they are orphaned, a
  // day from now.
  await manager.remove(id);
  await crowd.until('the rest is gone', TIMEOUT_MS, ({ held }) => held === 0);
  return [{ ...measured, tasks: moved }];
};

/** The leader is killed, and every worker reconnects to the next one. No workload can follow it. */
const failover: Shape = async (side, tasks) => {
  const { manager: leader, crowd } = side;
  const [manager, ...followers] = side.followers;
  assert(leader instanceof SkeinManager && manager !== undefined, 'failover needs Skein followers');
  await start(side, tasks);
  assert(await leader.leads(), 'the leader has changed before it was killed');
  const { sessions } = crowd.counts;
  const timed = { shape: "the leader's death", tasks, expected: { running: tasks } };
  const measured = await measure({ ...side, manager, followers }, timed, async () => {
    await leader.stop('SIGKILL');
    await crowd.until(
      'all workers reconnect',
      TIMEOUT_MS,
      (now) => now.opened >= sessions && now.sessions === sessions,
    );
  });
  assert.equal(crowd.counts.assigned, 0, 'tasks that were replaced');
  return [measured];
};

export const SHAPES: Readonly<Record<ShapeName, Shape>> = {
  one,
  slow,
  grow,
  many,
  stacks: stacks('small stacks'),
  apps: stacks('stacks with routes and volumes', asApps),
  update: changing(rollOut),
  both,
  restart: exits('one task restarts', 1, () => 1),
  zero,
  churn: exits('churn', 10, tenthOf),
  drain,
  loss,
  failover,
};
