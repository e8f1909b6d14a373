/** `examples/shop` on three hosts, with customers, and the checks that must hold after any fault. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { whyNoEngine } from '../dockerd.ts';
import { type Host, Hosts, type HostsOptions, WAIT_MS } from '../hosts.ts';
import { whyNoImages } from '../images.ts';
import { until } from '../until.ts';
import { Customers, type Order, request } from './customers.ts';
import { isServing, type TaskRow, watchOutages } from './status.ts';

export const SHOP_DIRECTORY = join(import.meta.dirname, '../../../examples/shop');

/** The flags that deploy the example, or its copy in `directory`. */
export const shopFiles = (directory: string): readonly string[] =>
  [join(directory, 'compose.yaml'), join(import.meta.dirname, 'redis-in-memory.yaml')].flatMap(
    (file) => ['-c', file],
  );

/** The long-running services and their replicas. */
const REPLICAS = { shop_db: 1, shop_redis: 1, shop_web: 3, shop_proxy: 2 } as const;
type ServiceName = keyof typeof REPLICAS;

/**
 * How long the shop may be down without a reason in `service ps`. The manager cannot know of a silent node
 * before it has missed three heartbeats, which takes up to 17 s; the rest is for a busy machine.
 */
const UNEXPLAINED_MAX_MS = 30_000;

export const whyNoShop = (docker?: HostsOptions['docker']): string | undefined =>
  whyNoEngine(docker) ?? whyNoImages();

/** Like `until`, for conditions that cost a process to check. */
export function eventually<T>(what: string, ask: () => Promise<T | undefined | false>): Promise<T> {
  let asked = 0;
  return until(what, WAIT_MS, async () => {
    if ((asked += 1) > 1) await sleep(1000);
    return ask();
  });
}

export class Shop implements AsyncDisposable {
  readonly hosts: Hosts;
  #customers: Customers | undefined;

  private constructor(hosts: Hosts) {
    this.hosts = hosts;
  }

  /** Starts the hosts. The shop is not deployed yet. */
  static async prepare(
    options: Omit<HostsOptions, 'names'> & Partial<HostsOptions>,
  ): Promise<Shop> {
    return new Shop(await Hosts.start({ names: ['h1', 'h2', 'h3'], ...options }));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#customers?.stop();
  }

  get customers(): Customers {
    return this.#customers ?? assert.fail('the shop is not open');
  }

  /** Deploys the example, and lets the customers in. */
  async open(directory = SHOP_DIRECTORY): Promise<void> {
    await this.#explained(async () => {
      const files = shopFiles(directory);
      await this.hosts.skein('stack', 'deploy', '--strict', '--timeout=5m', ...files, 'shop');
      this.#customers = new Customers(this.hosts.all);
      await this.healthy();
    });
  }

  /** The rows of `service ps`; by default of all long-running services. */
  tasks(service?: ServiceName): Promise<TaskRow[]> {
    const services = service === undefined ? Object.keys(REPLICAS) : [service];
    return this.hosts.list<TaskRow>('service', 'ps', ...services);
  }

  /** The running Postgres container and its host. */
  async database(): Promise<{ host: Host; containerId: string }> {
    const task = (await this.tasks('shop_db')).find(isServing);
    const host = this.hosts.all.find(({ name }) => name === task?.node);
    assert.ok(host !== undefined && task?.containerId, 'Postgres is not running');
    return { host, containerId: task.containerId };
  }

  /**
   * Resolves when all replicas run, no other container does, and the given hosts (by default all) pass
   * orders to every replica of the application and reach Redis.
   */
  async healthy(hosts: readonly Host[] = this.hosts.all): Promise<void> {
    await eventually('every replica runs and serves', async () => {
      const tasks = (await this.tasks()).filter(isServing);
      const groups = Map.groupBy(tasks, ({ service }) => service);
      const counts = Object.fromEntries([...groups].map(([name, rows]) => [name, rows.length]));
      assert.deepEqual(counts, REPLICAS);
      const containers = await this.hosts.containers(hosts);
      assert.equal(containers.length, tasks.length, containers.join('\n'));
      const replicas = await this.hostnames(groups.get('shop_web') ?? []);
      await Promise.all(hosts.map((host) => this.#reachesAll(host, new Set(replicas))));
      return true;
    });
  }

  /** How these replicas name themselves in their responses. That depends on the version that created the service. */
  hostnames(tasks: readonly TaskRow[]): Promise<string[]> {
    const hostnameOf = ({ node, containerId }: TaskRow): Promise<string> => {
      const host = this.hosts.all.find(({ name }) => name === node);
      assert.ok(host !== undefined && containerId, 'a replica has no container');
      return host.engine.docker('inspect', '--format={{.Config.Hostname}}', containerId);
    };
    return Promise.all(tasks.map(hostnameOf));
  }

  async #reachesAll(host: Host, replicas: Set<string>): Promise<void> {
    for (let tries = 0; replicas.size > 0; tries += 1) {
      assert.ok(tries < 40, `${host.name} does not reach ${[...replicas].join(', ')}`);
      const receipt = await this.customers.order(host);
      assert.ok(receipt !== undefined, `an order failed: ${this.customers.failures.at(-1)}`);
      replicas.delete(receipt.replica);
    }
    const first = await request<{ visits: number }>(host, '/');
    const second = await request<{ visits: number }>(host, '/');
    assert.ok(second.visits > first.visits, 'Redis counts visits');
  }

  /**
   * Runs a subtest in which `action` causes a fault and repairs it. Afterwards the shop must be healthy and
   * have every acknowledged order, and `service ps` must have explained each outage.
   *
   * @throws Error if the step fails, because the next one needs a healthy shop.
   */
  async step(
    t: TestContext,
    title: string,
    action: () => Promise<void>,
    isQuiet = false,
  ): Promise<void> {
    let hasPassed = false;
    await t.test(title, async (subtest) => {
      await this.#explained(async () => {
        const before = isQuiet ? await this.hosts.containers() : undefined;
        subtest.diagnostic(await this.#check(action));
        if (isQuiet) assert.deepEqual(await this.hosts.containers(), before);
      });
      hasPassed = true;
    });
    assert.ok(hasPassed, `stopped after the step "${title}"`);
  }

  /** A step during which no container may stop or start. */
  quietStep(t: TestContext, title: string, action: () => Promise<void>): Promise<void> {
    return this.step(t, title, action, true);
  }

  /** Returns a summary for the test's output. */
  async #check(action: () => Promise<void>): Promise<string> {
    const { acknowledged, failures } = this.customers;
    const before = { acknowledged: acknowledged.length, failures: failures.length };
    const { longestMs, unexplainedMs, reasons } = await watchOutages(
      this.customers,
      () => this.tasks(),
      async () => {
        await action();
        await this.healthy();
      },
    );
    const summary = [
      `${acknowledged.length - before.acknowledged} orders, ${failures.length - before.failures} failed`,
      `down for ${Math.round(longestMs / 1000)} s, ${Math.round(unexplainedMs / 1000)} s without a reason`,
      ...[...reasons].slice(0, 5),
    ].join('; ');
    await this.#assertNoOrderLost();
    assert.ok(unexplainedMs <= UNEXPLAINED_MAX_MS, `service ps gave no reason: ${summary}`);
    return summary;
  }

  async #assertNoOrderLost(): Promise<void> {
    const expected = [...this.customers.acknowledged];
    const orders = await eventually('the shop lists its orders', () =>
      request<Order[]>(this.hosts.manager, '/orders'),
    );
    const stored = new Map(orders.map(({ id, item }) => [id, item]));
    const lost = expected.filter(({ id, item }) => stored.get(id) !== item);
    assert.deepEqual(lost, [], `${lost.length} of ${expected.length} acknowledged orders are lost`);
  }

  /** Adds the cluster's tables and logs to any failure of `action`. */
  async #explained(action: () => Promise<void>): Promise<void> {
    try {
      await action();
    } catch (cause) {
      throw new Error(`${String(cause)}\n${await this.#describe()}`, { cause });
    }
  }

  async #describe(): Promise<string> {
    const commands = [
      ['node', 'ls'],
      ['service', 'ls'],
      ['stack', 'ps', 'shop'],
      ['volume', 'ls'],
      ...[...Object.keys(REPLICAS), 'shop_migrate'].map((name) => ['service', 'logs', '-n5', name]),
    ];
    const outputs = commands.map(async (args) => {
      const { stdout, stderr } = await this.hosts.try(...args);
      return `-- skein ${args.join(' ')}:\n${stdout}${stderr}`;
    });
    const failures = ['-- last failed orders:', ...(this.#customers?.failures.slice(-12) ?? [])];
    const parts = await Promise.all([...outputs, this.hosts.describe()]);
    return [...failures, ...parts].join('\n');
  }
}
