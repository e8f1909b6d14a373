/** Names, tunnels and virtual IPs follow the leader's changes together, against a kernel that runs their commands. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { RUNS_LONG } from '../../../test/support/long.ts';
import { fc } from '../../../test/support/fast-check.ts';
import { MachineTable } from '../../shared/model/networks/machine-table.ts';
import { namedTask } from '../../shared/model/networks/named-tasks.ts';
import { TUNNEL_PORT } from '../../shared/model/networks/tunnels.ts';
import { attachmentTask } from '../../shared/model/networks/virtual-ip-table.ts';
import {
  NeighbourTask,
  NetworkChanges,
  NetworkMachine,
  SilentPath,
} from '../../shared/wire/gen/routes.ts';
import { UNGROUPED_MAX } from './core/backend-pool.ts';
import { ModelKernel, ModelNode, NETWORK_ID as networkId } from './testing/model-node.ts';

const networks = [networkId];
/** Host 0 is the node's own. */
const HOSTS = 4;
const addressOf = (number: number): string => `10.1.${number >> 8}.${number & 255}`;

function taskOf(id: string, number: number, service: number, state: Partial<NeighbourTask>) {
  const serviceId = `s${service}`;
  const names = [serviceId, `tasks.${serviceId}`];
  const place = { networkId, serviceId, names, addresses: [addressOf(number)], taskNames: [id] };
  return NeighbourTask.create({ id, places: [place], ...state });
}

/** The leader's state, and its messages about it. */
class Leader {
  readonly services = new Map<string, string>();
  readonly hosts = Array.from({ length: HOSTS }, (_, at) => ({
    address: `192.0.2.${at}`,
    tasks: new Map([['attachment', attachmentTask(networkId, `10.0.0.${100 + at}`)]]),
  }));

  machine(at: number, change: Partial<NetworkMachine> = {}): NetworkMachine {
    const { address, tasks } = this.hosts[at] ?? assert.fail();
    const sent = change.tasks ?? [...tasks.values()];
    return {
      ...NetworkMachine.create({ networkId, id: `h${at}`, address }),
      ...change,
      tasks: sent,
    };
  }

  change(at: number, partial: boolean, tasks: NeighbourTask[], removedTasks: string[] = []) {
    const known = this.hosts[at]?.tasks;
    for (const id of removedTasks) known?.delete(id);
    for (const task of tasks) known?.set(task.id, task);
    const machines = [this.machine(at, partial ? { partial, tasks, removedTasks } : {})];
    const [local, remote] = at === 0 ? [machines, []] : [[], machines];
    return NetworkChanges.create({ networks, machines: remote, virtualIps: { networks, local } });
  }

  service(serviceId: string, address: string): NetworkChanges {
    this.services.set(serviceId, address);
    const services = [{ networkId, services: [{ serviceId, name: serviceId, address }] }];
    return NetworkChanges.create({ networks, virtualIps: { networks, services } });
  }

  snapshot(): NetworkChanges {
    const machines = this.hosts.map((_, at) => this.machine(at));
    const list = Array.from(this.services, ([name, address]) => ({
      serviceId: name,
      name,
      address,
    }));
    const services = [{ networkId, complete: true, services: list }];
    const virtualIps = { networks, local: machines.splice(0, 1), services };
    return NetworkChanges.create({ complete: true, networks, machines, virtualIps });
  }
}

/** A node under test, the main thread's table, and the inputs that do not come from the leader's stream. */
class World {
  readonly leader = new Leader();
  readonly main = new MachineTable();
  readonly own = new Map<string, NeighbourTask>();
  readonly draining = new Set<string>();
  neighbours: NeighbourTask[] = [];
  silent: SilentPath[] = [];
  node = new ModelNode(new ModelKernel());

  receive(message: NetworkChanges): void {
    this.main.merge(message);
    this.node.receive(message);
  }

  async start(kernel: ModelKernel, message: NetworkChanges): Promise<ModelNode> {
    const node = new ModelNode(kernel);
    node.setTasks([...this.own.values()].map(namedTask));
    node.drain([...this.draining]);
    node.setNeighbours(this.neighbours.map(namedTask));
    node.virtualIps.setSilent(this.silent);
    node.receive(message);
    await node.join();
    return node;
  }

  async check(snapshot: NetworkChanges): Promise<void> {
    const fresh = await this.start(new ModelKernel(), snapshot);
    await Promise.all([fresh.settled(), this.node.settled()]);
    const names = ['s0', 's1', 's2', 'tasks.s0', 'tasks.s1', 'tasks.s2', 't0.0', 't1.0', 't2.1'];
    assert.deepEqual(this.node.state(names), fresh.state(names));
    await fresh.close();
  }
}

const anyHost = fc.nat(HOSTS - 1);
const anyId = fc.nat(2);
/** Few addresses, so that tasks and virtual IPs share them. */
const anyTask = fc.tuple(
  fc.nat(7),
  fc.nat(2),
  fc.constantFrom<Partial<NeighbourTask>>(
    { healthy: true },
    { healthy: true, lastResort: true },
    { starting: true },
    { abandoned: true },
    {},
  ),
);

/** The description is what fast-check prints after a failure. */
const step = <Args extends unknown[]>(
  name: string,
  args: { [K in keyof Args]: fc.Arbitrary<Args[K]> },
  run: (world: World, ...args: Args) => void | Promise<void>,
) =>
  fc.tuple<Args>(...args).map((values) => ({
    description: `${name} ${JSON.stringify(values)}`,
    run: (world: World) => run(world, ...values),
  }));

const setTask = step(
  'set',
  [fc.tuple(anyHost, anyId), fc.boolean(), anyTask],
  (world, [at, id], partial, rest) =>
    world.receive(world.leader.change(at, partial, [taskOf(`t${at}.${id}`, ...rest)])),
);

const anyStep = fc.oneof(
  { arbitrary: setTask, weight: 8 },
  step('remove', [anyHost, fc.boolean(), anyId], (world, at, partial, id) =>
    world.receive(world.leader.change(at, partial, [], [`t${at}.${id}`])),
  ),
  step('many', [fc.boolean(), fc.boolean()], (world, partial, healthy) => {
    const tasks = Array.from({ length: UNGROUPED_MAX }, (_, at) =>
      taskOf(`many${at}`, 100 + at, 0, { healthy }),
    );
    world.receive(world.leader.change(1, partial, tasks));
  }),
  step('leave', [fc.integer({ min: 1, max: HOSTS - 1 }), fc.boolean()], (world, at, partial) => {
    const ids = [...(world.leader.hosts[at]?.tasks.keys() ?? [])];
    world.receive(world.leader.change(at, partial, [], ids));
  }),
  step('move', [anyHost, fc.boolean(), fc.nat(9)], (world, at, partial, number) => {
    Object.assign(world.leader.hosts[at] ?? {}, { address: `192.0.2.${10 + number}` });
    world.receive(world.leader.change(at, partial, []));
  }),
  step('service', [fc.nat(2), fc.option(fc.integer({ min: 7, max: 12 }))], (world, at, number) =>
    world.receive(world.leader.service(`s${at}`, number === null ? '' : addressOf(number))),
  ),
  step('own', [anyId, anyTask], (world, id, rest) => {
    const task = taskOf(`t0.${id}`, ...rest);
    world.own.set(task.id, task);
    world.node.setTasks([namedTask(task)]);
  }),
  step('drain', [anyId], (world, id) => {
    if (world.own.has(`t0.${id}`)) world.draining.add(`t0.${id}`);
    world.node.drain([`t0.${id}`]);
  }),
  step('gone', [anyId], (world, id) => {
    world.own.delete(`t0.${id}`);
    world.draining.delete(`t0.${id}`);
    world.node.gone(`t0.${id}`);
    world.receive(world.leader.change(0, true, [], [`t0.${id}`]));
  }),
  step('neighbours', [fc.array(anyTask, { maxLength: 2 })], (world, tasks) => {
    world.neighbours = tasks.map((rest, at) => taskOf(`t0.${2 + at}`, ...rest));
    world.node.setNeighbours(world.neighbours.map(namedTask));
  }),
  step('silent', [anyHost], (world, at) => {
    world.silent = [SilentPath.create({ peerId: `h${at}`, port: TUNNEL_PORT })];
    world.node.virtualIps.setSilent(world.silent);
  }),
  step('reconnect', [], (world) => world.receive(world.leader.snapshot())),
  step('restart', [], async (world) => {
    await world.node.close();
    world.node = await world.start(world.node.kernel, NetworkChanges.decode(world.main.complete()));
  }),
  step('failed commands', [], async (world) => {
    world.node.kernel.isFailing = true;
    await world.node.settled();
    world.node.kernel.isFailing = false;
    world.receive(world.leader.change(0, true, []));
  }),
  { arbitrary: step('wait', [], (world) => world.node.settled()), weight: 8 },
);

test('[TUN10] [VIP31] [NAM20] any sequence of changes gives the names, tunnel entries and rules of a snapshot', async () => {
  const steps = fc.array(anyStep, { minLength: 10, maxLength: 50 });
  const property = fc.property(steps, async (list) => {
    const world = new World();
    for (const at of [0, 1]) world.leader.service(`s${at}`, addressOf(20 + at));
    world.receive(world.leader.snapshot());
    await world.node.join();
    for (const { run } of list) await run(world);
    await world.check(world.leader.snapshot());
    await world.node.close();
  });
  await fc.assert(property, { numRuns: RUNS_LONG ? 60 : 25 });
});

/** Counts the lookups in all maps and sets, and the steps of their iterators. */
async function operationsOf(work: () => Promise<void>): Promise<number> {
  let count = 0;
  const iterators = [new Map().keys(), new Set().keys()].map(Object.getPrototypeOf);
  const originals = [Map.prototype, Set.prototype, ...iterators].flatMap((target: object) =>
    ['get', 'set', 'has', 'add', 'next']
      .filter((name) => Object.hasOwn(target, name))
      .map((name) => ({ target, name, original: Reflect.get(target, name) })),
  );
  for (const { target, name, original } of originals) {
    const apply = (method: () => unknown, self: unknown, args: unknown[]): unknown => {
      count += 1;
      return Reflect.apply(method, self, args);
    };
    Reflect.set(target, name, new Proxy(original, { apply }));
  }
  try {
    await work();
  } finally {
    for (const { target, name, original } of originals) Reflect.set(target, name, original);
  }
  return count;
}

async function running(t: TestContext, tasks: number, services: number): Promise<World> {
  const world = new World();
  const { leader, node } = world;
  t.after(() => node.close());
  for (let at = 0; at < services; at += 1) leader.service(`s${at}`, addressOf(50_000 + at));
  for (let at = 0; at < tasks; at += 1)
    leader.hosts[at % HOSTS]?.tasks.set(
      `t${at}`,
      taskOf(`t${at}`, at, at % services, { healthy: true }),
    );
  world.receive(leader.snapshot());
  await node.join();
  await node.settled();
  return world;
}

for (const [services, bytesMax] of [
  [1, 10_000],
  [400, 1500],
] as const) {
  test(`[TUN10] [VIP30] [VIP31] [NAM20] a restart among 4,000 tasks in services of ${4000 / services} is little work`, async (t) => {
    t.mock.timers.enable({ apis: ['setTimeout', 'setInterval'] });
    const world = await running(t, 4000, services);
    const { leader, node } = world;
    for (const host of [0, 1]) {
      const old = taskOf(`t${host}`, host, host % services, {});
      const next = taskOf(`next${host}`, 9000 + host, host % services, { healthy: true });
      const messages = [
        leader.change(host, true, [old]),
        leader.change(host, true, [next], [old.id]),
      ];
      node.kernel.bytes = 0;
      const operations = await operationsOf(async () => {
        for (const message of messages) {
          world.receive(message);
          await node.settled();
        }
      });
      assert.ok(operations < 900, `${operations} operations`);
      assert.ok(
        node.kernel.bytes > 0 && node.kernel.bytes < bytesMax,
        `${node.kernel.bytes} bytes`,
      );
    }
  });
}

test('[TUN10] entries that another program has deleted are written again some time after a change', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout', 'setInterval'] });
  const world = await running(t, 8, 1);
  const { neighbours } = world.node.kernel;
  const before = neighbours.size;
  neighbours.clear();
  world.receive(world.leader.change(1, true, [taskOf('new', 50, 0, {})]));
  await world.node.settled();
  assert.equal(neighbours.size, 1);
  t.mock.timers.tick(5000);
  await nextTurn();
  assert.equal(neighbours.size, before + 1);
});
