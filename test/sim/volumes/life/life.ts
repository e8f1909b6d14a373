/** A cluster with a stack whose tasks write marks, and the checks that run while time passes. */
import { ANONYMOUS } from '../../../../src/shared/model/data/node-data.ts';
import { TaskState } from '../../../../src/shared/wire/gen/types.ts';
import { alone } from '../../leader/alone.ts';
import type { Choices } from '../../leader/choices.ts';
import { imageOf } from '../../releases/shop.ts';
import type { World } from '../../world.ts';
import { VolumeCluster } from '../cluster.ts';
import { type Container, mountsOf } from '../engine.ts';
import { JobRunner } from '../job-runner.ts';
import { BackupTarget, createTarget } from './backups.ts';
import { ContainerFiles } from './containers.ts';
import { Host } from './host.ts';
import { Invariants } from './invariants.ts';
import { Manager } from './manager.ts';
import { type Part, Project, STACK_LABEL, USERS } from './project.ts';
import { User } from './user.ts';
import { Writes } from './writes.ts';

const TICK_MS = 1000;
const WRITE_EVERY_TICKS = 3;
const REPORT_DELAY_MS = 500;

export class Life {
  readonly world: World;
  readonly cluster: VolumeCluster;
  readonly project: Project;
  readonly writes = new Writes();
  readonly target: BackupTarget;
  readonly manager: Manager;
  readonly hosts: readonly Host[];
  readonly invariants: Invariants;
  readonly user = new User(this);
  readonly counts: Record<string, number> = {};
  hadWrongClock = false;
  /** By the name of an anonymous volume. */
  readonly #parts = new Map<string, Part>();

  constructor(world: World, random: Choices) {
    this.world = world;
    const cluster = (this.cluster = new VolumeCluster(world, alone(world), 3 + random.below(2)));
    const project = (this.project = new Project(random));
    const { writes, count } = this;
    this.target = new BackupTarget(cluster, writes);
    this.manager = new Manager(cluster, this.target);
    const runners = new Map<string, JobRunner>();
    const stacks = new Map<string, string>();
    const hosts = (this.hosts = cluster.engines.map((engine) => {
      const runner = new JobRunner(cluster, engine, runners);
      runners.set(engine.id, runner);
      return new Host(runner, this.manager, writes, stacks);
    }));
    const backups = (): readonly string[] => this.target.ids;
    this.invariants = new Invariants({ world, project, writes, hosts, backups, count });
    for (const host of hosts) host.engine.onStop = (container) => this.#stop(host, container);
    cluster.onStart = (engine, container) => {
      for (const host of hosts) if (host.engine === engine) this.#start(host, container);
    };
  }

  readonly count = (what: string): void => {
    this.counts[what] = (this.counts[what] ?? 0) + 1;
  };

  readonly #containerFiles = new ContainerFiles(this.count);

  async open(taskHistory: number): Promise<void> {
    await this.cluster.open(taskHistory);
    await this.manager.load();
    await this.cluster.write(createTarget);
    for (const host of this.hosts) host.start();
    this.#tick(0);
  }

  /** `docker volume create`, and a copy of files into it. @param from a host with older data, which is continued */
  makeByHand(part: Part, host: Host, from?: Host): void {
    const older = from?.engine.volumes.get(part.name);
    const { mark } = this.writes.add(part, part.name, older, this.world.time.nowMs());
    host.engine.volumes.set(part.name, mark);
    if (part.kind === 'with options') host.withOptions.add(part.name);
    this.world.note(`${part.name} is made by hand on ${host.id}`);
  }

  partOfVolume(name: string): Part | undefined {
    return this.#parts.get(name) ?? this.project.parts.find((part) => part.name === name);
  }

  #start(host: Host, container: Container): void {
    const { world, invariants } = this;
    const { engine } = host;
    const image = imageOf(container.task);
    const part = this.project.partOf(container.task.serviceAnnotations.name);
    const user = USERS.find((each) => image.startsWith(each)) ?? 'writer';
    const later = (ms: number, end: () => void): void =>
      void world.after(ms, () => container.isRunning && end());
    if (image.includes('crash')) later(300, () => engine.crash(container));
    host.mount(container);
    if (container.task.serviceAnnotations.labels[STACK_LABEL] !== undefined && user !== 'run')
      this.#containerFiles.checkStart(host, container, this.#epochOf(container));
    if (part === undefined) return;
    for (const { name } of host.places)
      if (ANONYMOUS.test(name)) this.#parts.getOrInsert(name, part);
    this.count(`a start on a volume of the kind: ${part.kind}`);
    this.count(`a start of a ${user}`);
    invariants.checkStart(host, container);
    invariants.write(host, container);
    host.report();
    this.#readProblems();
    if (user === 'job' || user === 'run') later(2000, () => engine.complete(container));
  }

  #epochOf({ task }: Container): string {
    const records = mountsOf(task).flatMap(({ source }) => this.cluster.records(source));
    return records.flatMap(({ id, epoch }) => (epoch > 1 ? `${id}@${epoch}` : [])).join();
  }

  #stop(host: Host, container: Container): void {
    const { world, cluster } = this;
    const { task } = container;
    const write = this.invariants.write(host, container, true);
    if (task.desiredState !== TaskState.REMOVE) {
      // A node reports the last writes before the end, but in another call. The next task must not depend on their order.
      return void world.after(world.upTo(REPORT_DELAY_MS), () => host.report());
    }
    host.report();
    // As with "docker compose down", a removal gives up an anonymous volume that has no data yet.
    const isRemoved = cluster.service(task.serviceAnnotations.name)?.id !== task.serviceId;
    if (isRemoved && write?.part.kind === "an image's VOLUME" && write.parent === undefined)
      write.isGivenUp = true;
  }

  #tick(count: number): void {
    const { world, invariants } = this;
    world.after(TICK_MS, () => this.#tick(count + 1));
    this.user.readDeclarations();
    invariants.checkDisks();
    for (const host of this.hosts) {
      if (count % WRITE_EVERY_TICKS === 0)
        for (const container of host.engine.running) invariants.write(host, container);
      host.report();
    }
    this.#readProblems();
  }

  #readProblems(): void {
    const { world, invariants } = this;
    if (!invariants.awaitsProblem) return;
    this.manager
      .problems()
      .then((problems) => invariants.checkProblems(problems))
      .catch(world.fail);
  }
}
