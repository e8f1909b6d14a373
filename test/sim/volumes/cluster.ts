/** A real leader with simulated Docker Engines, in virtual time: for scenarios and for random runs. */
import assert from 'node:assert/strict';
import type { Transaction } from '../../../src/main/cluster/store/transaction.ts';
import { volumeRecords } from '../../../src/main/workloads/volumes/stored.ts';
import { GetDrainEffectsRequest } from '../../../src/shared/wire/gen/consequences.ts';
import { Cluster, Node, type Service, type Task } from '../../../src/shared/wire/gen/objects.ts';
import {
  type NodeSpec,
  NodeSpecMembership,
  ServiceSpec,
} from '../../../src/shared/wire/gen/specs.ts';
import { type Mount, MountType, TaskState } from '../../../src/shared/wire/gen/types.ts';
import type { VolumeRecord } from '../../../src/shared/wire/gen/volume_records.ts';
import type { Init } from '../../../src/shared/wire/runtime.ts';
import type { Stage } from '../leader/stage.ts';
import type { World } from '../world.ts';
import { type Container, SimulatedEngine } from './engine.ts';

export type Options = {
  readonly volume?: string;
  /** A second volume. */
  readonly also?: string;
  readonly image?: string;
  readonly replicas?: number | 'global';
  /** A job whose replicas all run at once. */
  readonly isJob?: boolean;
  readonly readonly?: boolean;
  readonly constraints?: readonly string[];
  /** What each task reserves. */
  readonly memoryBytes?: number;
  /** Of the volume; a stack's label unless given. */
  readonly labels?: Readonly<Record<string, string>>;
  readonly serviceLabels?: Readonly<Record<string, string>>;
  /** Instead of the volumes. */
  readonly mounts?: readonly Init<Mount>[];
  readonly update?: Init<ServiceSpec>['update'];
};

export function specOf(name: string, options: Options): ServiceSpec {
  const { volume: source = 'data', image = 'db', replicas = 1, readonly = false } = options;
  const {
    labels = { 'com.docker.stack.namespace': 'shop' },
    constraints = [],
    memoryBytes,
  } = options;
  const first = {
    type: MountType.VOLUME,
    source,
    target: '/data',
    readonly,
    volumeOptions: { labels },
  };
  const mounts = options.mounts ?? [
    first,
    ...(options.also === undefined ? [] : [{ ...first, source: options.also, target: '/also' }]),
  ];
  const count = BigInt(replicas === 'global' ? 0 : replicas);
  const numbered: ServiceSpec['mode'] = options.isJob
    ? { case: 'replicatedJob', value: { maxConcurrent: count, totalCompletions: count } }
    : { case: 'replicated', value: { replicas: count } };
  return ServiceSpec.create({
    annotations: { name, labels: options.serviceLabels ?? {} },
    mode: replicas === 'global' ? { case: 'global', value: {} } : numbered,
    task: {
      runtime: { case: 'container', value: { image, mounts } },
      placement: { constraints },
      ...(memoryBytes && { resources: { reservations: { memoryBytes } } }),
    },
    update: options.update,
  });
}

export class VolumeCluster {
  readonly world: World;
  readonly stage: Stage;
  readonly engines: readonly SimulatedEngine[];
  /** Sees each container just before it starts. */
  onStart: (engine: SimulatedEngine, container: Container) => void = () => undefined;

  constructor(world: World, stage: Stage, nodes: number) {
    this.world = world;
    this.stage = stage;
    const onStart: VolumeCluster['onStart'] = (...started) => {
      try {
        this.onStart(...started);
      } catch (error) {
        world.fail(error);
      }
    };
    const around = { world, leader: () => stage.leader(), onStart };
    this.engines = Array.from(
      { length: nodes },
      (_, i) => new SimulatedEngine(`n${i + 1}`, around),
    );
  }

  async open(taskHistoryRetentionLimit = 5): Promise<void> {
    await this.during(this.stage.open());
    await this.untilLed();
    await this.write((tx) => {
      const spec = { orchestration: { taskHistoryRetentionLimit } };
      tx.clusters.create(Cluster.create({ id: 'cluster', spec }));
      for (const { id } of this.engines) {
        tx.nodes.create(Node.create({ id, spec: { membership: NodeSpecMembership.ACCEPTED } }));
      }
    });
    for (const engine of this.engines) engine.start();
    await this.world.pass(10_000);
  }

  async untilLed(): Promise<void> {
    for (let waitedMs = 0; !this.stage.leader().isLeading; waitedMs += 100) {
      assert.ok(waitedMs < 600_000, 'no manager leads');
      await this.world.pass(100);
    }
  }

  /** Why the leader says that a drain of the node would stop the service. */
  async drainCause(nodeId: string, name: string): Promise<string> {
    const request = GetDrainEffectsRequest.create({ nodeId });
    const { services } = await this.during(this.stage.leader().drainChecks().drainEffects(request));
    return services.find(({ service }) => service === name)?.cause ?? '';
  }

  /** Lets time pass until the work is done. */
  async during<T>(work: Promise<T>): Promise<T> {
    const done = new AbortController();
    void Promise.allSettled([work]).then(() => done.abort());
    for (let ms = 1; !done.signal.aborted; ms = Math.min(2 * ms, 500)) await this.world.pass(ms);
    return await work;
  }

  write(write: (tx: Transaction) => void): Promise<void> {
    return this.during(this.stage.leader().store.update(write));
  }

  service(name: string): Service | undefined {
    return this.stage.store.view((view) => view.services.byName(name));
  }

  /** Creates the service, or updates it. */
  async deploy(name: string, options: Options = {}): Promise<void> {
    const { control } = this.stage.leader();
    const spec = specOf(name, options);
    const known = this.service(name);
    this.world.note(`deploy ${name} ${JSON.stringify(options)}`);
    if (known === undefined) await this.during(control.ask('operator', 'CreateService', { spec }));
    else {
      const request = { serviceId: known.id, serviceVersion: known.meta.version, spec };
      await this.during(control.ask('operator', 'UpdateService', request));
    }
  }

  async remove(name: string): Promise<void> {
    const serviceId = this.service(name)?.id ?? 'none';
    this.world.note(`remove ${name}`);
    await this.during(this.stage.leader().control.ask('operator', 'RemoveService', { serviceId }));
  }

  async setNode(nodeId: string, change: Partial<NodeSpec>): Promise<void> {
    // The leader may have a write of this node under way.
    const node = this.stage.store.head((view) => view.nodes.get(nodeId));
    assert(node !== undefined);
    const request = { nodeId, nodeVersion: node.meta.version, spec: { ...node.spec, ...change } };
    this.world.note(`update ${nodeId} ${JSON.stringify(change)}`);
    await this.during(this.stage.leader().control.ask('operator', 'UpdateNode', request));
  }

  records(name = 'data'): (VolumeRecord & { readonly id: string })[] {
    const stored = this.stage.store.view((view) => volumeRecords.find(view, name));
    return stored.map(({ id, value }) => ({ ...value, id }));
  }

  /** The tasks of a service that are meant to run, the newest first. */
  wanted(name: string): Task[] {
    const id = this.service(name)?.id ?? 'none';
    return this.stage.store.view((view) =>
      view.tasks
        .byService(id)
        .filter(({ desiredState }) => desiredState <= TaskState.RUNNING)
        .toSorted((a, b) => b.createdAtMs - a.createdAtMs)
        .map((row) => row.toTask()),
    );
  }

  /** The engine of each container of a service that really runs. */
  runsOn(name: string): SimulatedEngine[] {
    return this.engines.flatMap((engine) =>
      engine.running.filter(({ task }) => task.serviceAnnotations.name === name).map(() => engine),
    );
  }
}
