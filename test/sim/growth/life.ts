/** Takes one cluster through its phases, and counts the work of each. */
import assert from 'node:assert/strict';
import { serviceRows } from '../../../src/shared/client/lists.ts';
import { COMPOSE_DEFAULTS, DEFAULTS_LABEL } from '../../../src/shared/model/compose-defaults.ts';
import { STACK_LABEL } from '../../../src/shared/model/stack-names.ts';
import { Cluster } from '../../../src/shared/wire/gen/objects.ts';
import { ServiceSpec } from '../../../src/shared/wire/gen/specs.ts';
import { MountType, NodeStatusState, TaskState } from '../../../src/shared/wire/gen/types.ts';
import type { World } from '../world.ts';
import type { Work } from './counts.ts';
import { Manager } from './manager.ts';
import { inVirtualTime, spread } from './time.ts';
import { takeWork } from './work.ts';
import { Worker } from './worker.ts';

export type Size = {
  readonly nodes: number;
  readonly services: number;
  readonly replicas: number;
  /** The services are divided among them. */
  readonly networks: number;
  /** Further services, each with one task and a volume. */
  readonly databases: number;
  /** Whether each service publishes a port. */
  readonly hasPorts?: true;
};

export type Phase =
  | 'joins'
  | 'networks'
  | 'volumes'
  | 'creation'
  | 'listings'
  | 'update'
  | 'reconnection';

const CLUSTER = Cluster.create({ id: 'cluster', spec: { annotations: { name: 'default' } } });
const INGRESS = {
  annotations: { name: 'ingress' },
  ingress: true,
  ipam: { configs: [{ subnet: '10.255.0.0/20' }] },
};

const range = (length: number): number[] => Array.from({ length }, (_, i) => i);

function specOf(size: Size, number: number, networkIds: readonly string[], version: number) {
  const stack = `stack${number % Math.max(1, size.networks)}`;
  const hasData = number >= size.services;
  const replicas = hasData ? 1 : size.replicas;
  const mounts = hasData ? [{ type: MountType.VOLUME, source: `data${number}`, target: '/d' }] : [];
  const target = networkIds[number % size.networks];
  return ServiceSpec.create({
    annotations: {
      name: `${stack}_s${number}`,
      labels: { [STACK_LABEL]: stack, [DEFAULTS_LABEL]: COMPOSE_DEFAULTS },
    },
    mode: { case: 'replicated', value: { replicas: BigInt(replicas) } },
    task: {
      runtime: {
        case: 'container',
        value: { image: hasData ? 'database' : `app:${version}`, mounts },
      },
      networks: target === undefined ? [] : [{ target }],
    },
    ...(size.hasPorts && {
      endpoint: { ports: [{ targetPort: 80, publishedPort: 8000 + number }] },
    }),
    update: { parallelism: Math.ceil(replicas / 2), monitor: { seconds: 1 } },
  });
}

class Life {
  readonly work = new Map<Phase, Work>();
  readonly #size: Size;
  readonly #world: World;
  readonly #manager: Manager;
  readonly #workers: readonly Worker[];
  readonly #networkIds: string[] = [];
  readonly #serviceIds: string[] = [];

  constructor(size: Size, world: World) {
    this.#size = size;
    this.#world = world;
    this.#manager = new Manager(world);
    this.#workers = range(size.nodes).map((i) => new Worker(i, world, this.#manager));
  }

  async run(): Promise<void> {
    const { services, databases } = this.#size;
    const all = range(services + databases);
    const [stateless, withData] = [all.slice(0, services), all.slice(services)];
    await this.#manager.lead();
    await this.#spread([CLUSTER], (cluster) => this.#initialize(cluster));
    await this.#phase('joins', () => this.#spread(this.#workers, (worker) => worker.join()));
    await this.#phase('networks', () =>
      this.#spread(range(this.#size.networks), (i) => this.#createNetwork(i)),
    );
    await this.#phase('volumes', () => this.#spread(withData, (i) => this.#createService(i)));
    await this.#phase('creation', () => this.#spread(stateless, (i) => this.#createService(i)));
    this.#assertRuns(1);
    await this.#phase('listings', () => this.#spread([0], () => this.#list()));
    await this.#phase('update', () => this.#spread(stateless, (i) => this.#update(i)));
    this.#assertRuns(2);
    await this.#phase('reconnection', async () => {
      for (const worker of this.#workers) worker.disconnect();
      await this.#manager.lead();
      await this.#spread(this.#workers, async (worker) => worker.connect());
    });
    this.#assertRuns(2);
    for (const worker of this.#workers) worker.disconnect();
    this.#manager.stop();
    await this.#world.pass(1000);
  }

  async #phase(phase: Phase, act: () => Promise<void>): Promise<void> {
    const { traffic } = this.#manager;
    // The checks between two phases are linear, and count for the second.
    if (this.work.size === 0) await takeWork();
    traffic.clear();
    await act();
    this.work.set(phase, new Map([...(await takeWork()), ...traffic]));
  }

  #spread<T>(items: readonly T[], act: (item: T) => Promise<unknown>): Promise<void> {
    return spread(this.#world, items, act);
  }

  async #initialize(cluster: Cluster): Promise<void> {
    await this.#manager.stage.store.update((tx) => tx.clusters.create(cluster));
    if (this.#size.hasPorts) await this.#manager.client.control.CreateNetwork({ spec: INGRESS });
  }

  async #createNetwork(i: number): Promise<void> {
    const ipam = { configs: [{ subnet: `10.${i}.0.0/20` }] };
    const spec = { annotations: { name: `net${i}` }, driverConfig: { name: 'overlay' }, ipam };
    const { network } = await this.#manager.client.control.CreateNetwork({ spec });
    this.#networkIds[i] = network?.id ?? assert.fail();
  }

  async #createService(i: number): Promise<void> {
    const spec = specOf(this.#size, i, this.#networkIds, 1);
    const { service } = await this.#manager.client.control.CreateService({ spec });
    this.#serviceIds[i] = service?.id ?? assert.fail();
  }

  async #update(i: number): Promise<void> {
    const { control } = this.#manager.client;
    const { service } = await control.GetService({ serviceId: this.#serviceIds[i] ?? '' });
    const { id: serviceId, meta } = service ?? assert.fail();
    const spec = specOf(this.#size, i, this.#networkIds, 2);
    await control.UpdateService({ serviceId, serviceVersion: meta.version, spec });
  }

  async #list(): Promise<void> {
    const { client } = this.#manager;
    const { services } = await client.control.ListServices({});
    assert.equal((await serviceRows(client, services)).length, this.#serviceIds.length);
    await client.control.ListNodes({});
    await client.control.ListNetworks({});
    await client.control.ListTasks({});
    await client.problems.ListProblems({});
  }

  /** A phase that did not finish would seem cheap. */
  #assertRuns(version: number): void {
    const { nodes, services, replicas, databases } = this.#size;
    this.#manager.stage.store.view((view) => {
      const ready = [...view.nodes.all()].filter((n) => n.status.state === NodeStatusState.READY);
      assert.equal(ready.length, nodes);
      const all = view.tasks.byState(TaskState.RUNNING);
      assert.equal(all.length, services * replicas + databases);
      const running = all.filter((row) => {
        const { runtime } = row.shared().spec;
        return runtime?.case === 'container' && runtime.value.image === `app:${version}`;
      });
      assert.equal(running.length, services * replicas);
    });
  }
}

export const workOfLife = (size: Size): Promise<ReadonlyMap<Phase, Work>> =>
  inVirtualTime(async (world) => {
    const life = new Life(size, world);
    await life.run();
    return life.work;
  });
