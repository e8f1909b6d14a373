/** A server: a simulated engine, what a Skein node reports about its disk, its leases, and its packages and power. */
import { StoreError } from '../../../src/main/cluster/store/transaction.ts';
import { silentLog } from '../../../src/main/log.ts';
import { LeaseKeeper } from '../../../src/main/workloads/volumes/leases/lease-keeper.ts';
import { mountsRecordOf } from '../../../src/main/workloads/volumes/node-data/stored.ts';
import { FACTS } from '../../../src/shared/model/nodes/facts.ts';
import { HOST_ACCESS_LABEL, JOIN_LABEL } from '../../../src/shared/model/tasks/host-access.ts';
import { RpcError } from '../../../src/shared/rpc/errors.ts';
import type { Task } from '../../../src/shared/wire/gen/objects.ts';
import { NodeSpecAvailability } from '../../../src/shared/wire/gen/specs.ts';
import { MountType } from '../../../src/shared/wire/gen/types.ts';
import { TransferKind } from '../../../src/shared/wire/gen/volume_jobs.ts';
import { NodeLeases } from '../../../src/shared/wire/gen/volume_leases.ts';
import type { SimulatedEngine } from '../volumes/engine.ts';
import type { JobRunner } from '../volumes/job-runner.ts';
import { MEMORY_GIB, pathOf, type ServerLayout } from './layout.ts';
import { Machine } from './machine.ts';
import type { Site } from './site.ts';

const STOP_MS = 1000;
const REPORT_MS = 2000;
/** A copy outlasts the other waits after a reboot. The last transfer of a move is short. */
const TICKS = { job: 4, copy: 30 };

/** The simulated engine would take a bind mount for a volume. */
function withoutBinds(task: Task): Task {
  const { runtime } = task.spec;
  if (runtime?.case !== 'container') return task;
  const mounts = runtime.value.mounts.filter(({ type }) => type !== MountType.BIND);
  const value = { ...runtime.value, mounts };
  return { ...task, spec: { ...task.spec, runtime: { case: 'container', value } } };
}

export class Server {
  readonly runner: JobRunner;
  readonly engine: SimulatedEngine;
  readonly machine: Machine;
  /** As the user has set it. */
  availability: NodeSpecAvailability;
  /** The host directories that it has. */
  readonly paths = new Set<string>();
  readonly #site: Site;
  #leases = NodeLeases.create();
  #keeper: LeaseKeeper;
  #report: () => void = () => undefined;
  #hangUp: () => void = () => undefined;

  constructor(site: Site, runner: JobRunner, { isDue, availability }: ServerLayout) {
    this.#site = site;
    this.runner = runner;
    const engine = (this.engine = runner.engine);
    this.availability = availability ?? NodeSpecAvailability.ACTIVE;
    this.machine = new Machine(site.world, this, isDue);
    engine.isSkein = true;
    engine.memoryBytes = MEMORY_GIB * 2 ** 30;
    engine.labels = { [HOST_ACCESS_LABEL]: 'true', [JOIN_LABEL]: 'true' };
    engine.plugins = [
      { type: FACTS.mounts, name: 'paths' },
      { type: FACTS.mounts, name: 'options' },
      { type: FACTS.devices, name: '' },
      { type: 'Network', name: 'host' },
    ];
    engine.rejectionOf = (task) => engine.rejection || this.#whyNoDirectory(task);
    engine.amend = withoutBinds;
    engine.stopMsOf = ({ serviceAnnotations: { name } }) =>
      site.isBusy ? 1000 * (site.service(name).graceS ?? 0) || STOP_MS : STOP_MS;
    runner.abilities = { ...runner.abilities, keepsLeases: true };
    runner.jobTicks = TICKS.job;
    runner.receiveTicksOf = ({ work }) =>
      site.isBusy && work?.case === 'receive' && work.value.kind !== TransferKind.FINAL
        ? TICKS.copy
        : TICKS.job;
    runner.onLeases = () => this.#keeper.wake();
    this.#keeper = this.#newKeeper();
  }

  get id(): string {
    return this.engine.id;
  }

  get isUp(): boolean {
    return !this.engine.isCutOff;
  }

  runs(service: string): boolean {
    return this.engine.running.some(({ task }) => task.serviceAnnotations.name === service);
  }

  start(): void {
    this.#connect();
    this.#site.world.time.turns.every(REPORT_MS, () => this.#report());
  }

  shutDown(): void {
    this.#site.world.note(`${this.id} shuts down`);
    this.engine.shutDown();
    this.runner.kill(false);
    this.#hangUp();
    this.#keeper.giveUp().catch(this.#site.world.fail);
    this.#site.elect();
  }

  boot(): void {
    this.#site.world.note(`${this.id} boots`);
    this.runner.revive();
    this.#keeper = this.#newKeeper();
    this.#keeper.wake();
    this.#site.elect();
  }

  /** A node that has yet to report its directories to a new leader may get a task whose directory it lacks. */
  #whyNoDirectory({ serviceId, serviceAnnotations: { name } }: Task): string {
    const { cluster, world } = this.#site;
    if (this.#site.service(name).path === undefined || this.paths.has(pathOf(name))) return '';
    const uses = cluster.stage.store.view((view) => mountsRecordOf(view, serviceId)?.sources ?? []);
    if (uses.some(({ nodeId, isCreated }) => nodeId === this.id && isCreated))
      world.fail(new Error(`${name} starts with an empty directory on ${this.id}`));
    return 'bind source path does not exist';
  }

  #newKeeper(): LeaseKeeper {
    const site = this.#site;
    return new LeaseKeeper({
      stored: this.#leases,
      save: async (leases) => void (this.#leases = leases),
      fence: async () => new Map(),
      askLeader: (request) =>
        this.isUp && site.leaderId !== undefined
          ? site.cluster.stage.leader().leases.sync(this.id, request)
          : Promise.reject(new Error('no leader')),
      askStandby: async ({ nodeId }, request) => {
        const standby = site.server(nodeId);
        return standby.isUp && standby.#keeper.grant(this.id, request);
      },
      hasDiskFailed: () => false,
      turns: site.world.time.turns,
      log: silentLog,
    });
  }

  #connect(): void {
    const { world } = this.#site;
    const again = (): void => void world.after(200 + world.upTo(2000), () => this.#connect());
    if (!this.isUp) return again();
    this.#session()
      .catch((error: unknown) => {
        if (!(error instanceof RpcError) && !(error instanceof StoreError)) world.fail(error);
      })
      .then(again, world.fail);
  }

  async #session(): Promise<void> {
    const { nodeVolumes, mounts } = this.#site.manager;
    const orders = nodeVolumes.open(this.id, 'WatchOrders', {});
    const broken = Promise.withResolvers<void>();
    const reportedTasks = new Set<string>();
    let reportedVolumes = '';
    this.#hangUp = broken.resolve;
    this.#report = () => {
      const volumes = Array.from(this.engine.volumes.keys(), (name) => ({
        name,
        stack: name.replace(/_.*/, ''),
        size: { bytes: 1 },
        isLocal: true,
        ...this.runner.markers.get(name),
      }));
      if (JSON.stringify(volumes) !== reportedVolumes)
        nodeVolumes.ask(this.id, 'Report', { volumes }).catch(broken.reject);
      reportedVolumes = JSON.stringify(volumes);
      for (const { task } of this.engine.running) {
        if (reportedTasks.has(task.id)) continue;
        reportedTasks.add(task.id);
        if (this.#site.service(task.serviceAnnotations.name).path === undefined) continue;
        const tasks = [{ taskId: task.id, localTargets: ['/srv'] }];
        mounts.ask(this.id, 'Report', { tasks }).catch(broken.reject);
      }
    };
    const follow = async (): Promise<void> => {
      for (;;) {
        const { id, paths } = await orders.next();
        const pathStates = paths.map((path) => (this.paths.has(path) ? 'content' : 'missing'));
        await nodeVolumes.ask(this.id, 'CompleteOrder', { id, pathStates });
      }
    };
    this.#report();
    try {
      await Promise.race([broken.promise, follow()]);
    } finally {
      this.#report = () => undefined;
      void orders.cancel();
    }
  }
}
