/**
 * A Docker Engine as a swarm worker, with its disk. It does what its assignments say and checks nothing
 * itself, so every guarantee has to come from the leader.
 */
import { RpcError } from '../../../src/shared/rpc/errors.ts';
import { StoreError } from '../../../src/main/cluster/store/transaction.ts';
import { withEngineOutage } from '../../../src/shared/model/nodes/engine-outage.ts';
import { FACTS } from '../../../src/shared/model/nodes/facts.ts';
import { CAUSE_WORDS } from '../../../src/shared/model/tasks/task-cause.ts';
import { durationMs, timestampOf } from '../../../src/shared/model/time.ts';
import {
  AssignmentChangeAssignmentAction,
  type AssignmentsMessage,
  AssignmentsMessageType,
} from '../../../src/shared/wire/gen/dispatcher.ts';
import type { Task } from '../../../src/shared/wire/gen/objects.ts';
import {
  type Mount,
  NodeDescription,
  type Resources,
  TaskState,
  TaskStatus,
} from '../../../src/shared/wire/gen/types.ts';
import type { SimulatedLeader } from '../leader/leader.ts';
import type { World } from '../world.ts';
import { RUN_LABEL } from '../../../src/shared/model/services/runs.ts';

export type Container = {
  task: Task;
  status: TaskStatus;
  isRunning: boolean;
  isBusy: boolean;
  /** The task is no longer assigned to this node. */
  isRemoved: boolean;
};

type EngineContext = {
  readonly world: World;
  readonly leader: () => SimulatedLeader;
  readonly onStart: (engine: SimulatedEngine, container: Container) => void;
};

const STEP_MS = 50;

export function mountsOf({ spec: { runtime }, slot }: Task): readonly Mount[] {
  const mounts = runtime?.case === 'container' ? runtime.value.mounts : [];
  return mounts.map((mount) => ({
    ...mount,
    source: mount.source.replace('{{.Task.Slot}}', String(slot)),
  }));
}

export class SimulatedEngine {
  readonly id: string;
  /** The identity of the data in each volume. A copy has the identity of its original. */
  readonly volumes = new Map<string, string>();
  readonly containers = new Map<string, Container>();
  isCutOff = false;
  /** Whether it describes itself as Skein's worker, which gets further labels with its tasks. */
  isSkein = false;
  /** Further plugins in its description. */
  plugins: { type: string; name: string }[] = [];
  /** Further engine labels in its description. */
  labels: Record<string, string> = {};
  /** What it offers for reservations, if anything. */
  memoryBytes: number | undefined;
  /** The same with more than memory. */
  resources: Resources | undefined;
  platform: NodeDescription['platform'];
  /** If set, the error with which it rejects every task. */
  rejection = '';
  /** The same for one task. */
  rejectionOf: (task: Task) => string = () => this.rejection;
  /** How long a container takes to stop. */
  stopMs = 3000;
  /** The same for one task. */
  stopMsOf: (task: Task) => number = () => this.stopMs;
  /** Whether a task's container runs without ever becoming ready. */
  staysStarting: (task: Task) => boolean = () => false;
  /** How far the host's clock is off. */
  clockErrorMs = 0;
  /** An assigned task as its container has it, such as with the volumes of its image. */
  amend: (task: Task) => Task = (task) => task;
  /** Called when a mount has created its volume. */
  onCreate: (mount: Mount) => void = () => undefined;
  /** Called when a running container gets its stop signal, before its end is reported. */
  onStop: (container: Container) => void = () => undefined;
  readonly #around: EngineContext;
  #created = 0;
  #hasDiskFailed = false;
  #hangUp: () => void = () => undefined;
  #announceStop: (hostShutdown: boolean) => void = () => undefined;
  #report: (container: Container) => void = () => undefined;

  constructor(id: string, around: EngineContext) {
    this.id = id;
    this.#around = around;
  }

  get running(): Container[] {
    return [...this.containers.values()].filter(({ isRunning }) => isRunning);
  }

  /** By the host's clock. */
  get nowMs(): number {
    return this.#around.world.time.nowMs() + this.clockErrorMs;
  }

  get hasDiskFailed(): boolean {
    return this.#hasDiskFailed;
  }

  /** As on a Skein worker whose disk has stalled: it says so, and no container starts or stops. */
  set hasDiskFailed(hasFailed: boolean) {
    this.#hasDiskFailed = hasFailed;
    this.#hangUp();
    for (const container of this.containers.values()) this.#advance(container);
  }

  start(): void {
    const { world } = this.#around;
    const again = (): void => void world.after(200 + world.upTo(3000), () => this.start());
    if (this.isCutOff) return again();
    this.#session()
      .catch((error: unknown) => {
        if (!(error instanceof RpcError) && !(error instanceof StoreError)) world.fail(error);
      })
      .then(again, world.fail);
  }

  complete(container: Container): void {
    container.isRunning = false;
    this.#set(container, TaskState.COMPLETE);
  }

  crash(container: Container, err = 'task: non-zero exit (137)'): void {
    container.isRunning = false;
    this.#set(container, TaskState.FAILED, err);
  }

  /** The daemon says that it stops. That leaves the containers running. */
  stopDaemon(hostShutdown = false): void {
    this.#announceStop(hostShutdown);
    this.isCutOff = true;
    this.#hangUp();
  }

  /** The host shuts down in order, and says so. It reports its ended tasks when it is no longer cut off. */
  shutDown(): void {
    this.stopDaemon(true);
    for (const container of this.containers.values()) {
      if (container.status.state <= TaskState.RUNNING)
        this.crash(container, CAUSE_WORDS.hostRestart);
    }
  }

  /** Deletes a volume and the containers that have not started, as `docker system prune` does. */
  prune(name: string): boolean {
    const users = [...this.containers.values()].filter(({ task }) =>
      mountsOf(task).some(({ source }) => source === name),
    );
    if (users.some(({ isRunning }) => isRunning)) return false;
    for (const container of users.filter(({ status }) => status.state === TaskState.READY)) {
      this.#set(container, TaskState.FAILED, 'container destroyed');
    }
    return this.volumes.delete(name);
  }

  async #session(): Promise<void> {
    const { world, leader } = this.#around;
    const { calls, nodeCalls } = leader();
    const plugins = this.isSkein ? [{ type: FACTS.runtime, name: 'docker' }] : [];
    const sound = NodeDescription.create({
      hostname: this.id,
      platform: this.platform,
      resources:
        this.memoryBytes === undefined ? this.resources : { memoryBytes: this.memoryBytes },
      engine: {
        engineVersion: '28',
        labels: { [RUN_LABEL]: 'true', ...this.labels },
        plugins: [...plugins, ...this.plugins],
      },
    });
    const { hasDiskFailed } = this;
    const outage = { reason: 'i/o error', isLost: true, isDisk: true } as const;
    const description = hasDiskFailed ? withEngineOutage(sound, outage) : sound;
    const session = calls.open(this.id, 'Session', { description });
    const { sessionId } = await session.next();
    const assignments = calls.open(this.id, 'Assignments', { sessionId });
    const broken = Promise.withResolvers<void>();
    this.#hangUp = broken.resolve;
    this.#announceStop = (hostShutdown) =>
      void nodeCalls.ask(this.id, 'AnnounceStop', { sessionId, hostShutdown }).catch(broken.reject);
    let isOver = false;
    const isConnected = (): boolean =>
      !isOver && !this.isCutOff && hasDiskFailed === this.hasDiskFailed;
    this.#report = ({ task, status }) => {
      if (!isConnected()) return broken.resolve();
      const updates = [{ taskId: task.id, status }];
      calls.ask(this.id, 'UpdateTaskStatus', { sessionId, updates }).catch(broken.reject);
    };
    const follow = async (): Promise<void> => {
      for (;;) {
        const message = await assignments.next();
        await world.pause(world.upTo(STEP_MS));
        if (!isConnected()) return;
        this.#apply(message);
      }
    };
    const beat = async (): Promise<void> => {
      while (isConnected()) {
        const { period } = await calls.ask(this.id, 'Heartbeat', { sessionId });
        await world.pause(durationMs(period));
      }
    };
    for (const container of this.containers.values()) this.#report(container);
    try {
      await Promise.race([broken.promise, session.ended, follow(), beat()]);
    } finally {
      isOver = true;
      this.#report = this.#announceStop = () => undefined;
      void session.cancel();
      void assignments.cancel();
    }
  }

  #apply({ type, changes }: AssignmentsMessage): void {
    const removed = new Set(type === AssignmentsMessageType.COMPLETE ? this.containers.keys() : []);
    for (const { assignment, action } of changes) {
      if (assignment?.item?.case !== 'task') continue;
      const task = this.amend(assignment.item.value);
      if (action === AssignmentChangeAssignmentAction.REMOVE) {
        removed.add(task.id);
        continue;
      }
      removed.delete(task.id);
      const known = this.containers.get(task.id);
      const fresh = {
        task,
        status: task.status,
        isRunning: false,
        isBusy: false,
        isRemoved: false,
      };
      this.containers.set(task.id, Object.assign(known ?? fresh, { task }));
    }
    for (const container of this.containers.values()) {
      container.isRemoved ||= removed.has(container.task.id);
      this.#advance(container);
    }
  }

  #advance(container: Container): void {
    const step = container.isBusy ? undefined : this.#nextStep(container);
    if (step === undefined) return;
    const { world } = this.#around;
    container.isBusy = true;
    world.after(container.isRunning ? this.stopMsOf(container.task) : world.upTo(STEP_MS), () => {
      container.isBusy = false;
      this.#nextStep(container)?.();
      this.#advance(container);
    });
  }

  #nextStep(container: Container): (() => void) | undefined {
    const { task, status, isRemoved } = container;
    if (this.hasDiskFailed) return undefined;
    if (status.state > TaskState.RUNNING) {
      if (isRemoved) this.containers.delete(task.id);
      return undefined;
    }
    if (isRemoved || task.desiredState >= TaskState.SHUTDOWN) {
      return () => {
        if (container.isRunning) this.onStop(container);
        container.isRunning = false;
        this.#set(container, TaskState.SHUTDOWN);
      };
    }
    if (status.state < TaskState.READY) return () => this.#prepare(container);
    if (status.state > TaskState.READY || task.desiredState === TaskState.READY) return undefined;
    return () => {
      this.#around.onStart(this, container);
      container.isRunning = true;
      this.#set(container, this.staysStarting(task) ? TaskState.STARTING : TaskState.RUNNING);
    };
  }

  #prepare(container: Container): void {
    const rejection = this.rejectionOf(container.task);
    if (rejection !== '') return this.#set(container, TaskState.REJECTED, rejection);
    const { runtime } = container.task.spec;
    if (runtime?.case === 'container' && runtime.value.image === 'missing') {
      return this.#set(container, TaskState.REJECTED, 'No such image: missing');
    }
    for (const mount of mountsOf(container.task)) {
      const { source, volumeOptions } = mount;
      if (this.volumes.has(source)) continue;
      const option = Object.keys(volumeOptions?.driverConfig?.options ?? {}).find(
        (key) => !['type', 'o', 'device'].includes(key),
      );
      if (option !== undefined) {
        const err = `create ${source}: invalid option: "${option}"`;
        return this.#set(container, TaskState.REJECTED, err);
      }
      this.volumes.set(source, `${this.id}#${(this.#created += 1)}`);
      this.onCreate(mount);
    }
    this.#set(container, TaskState.READY);
  }

  #set(container: Container, state: TaskState, err = ''): void {
    const { world } = this.#around;
    const { task, status } = container;
    world.note(`${this.id}: ${task.id} of ${task.serviceAnnotations.name} is ${state} ${err}`);
    const runtimeStatus =
      state === TaskState.RUNNING
        ? ({ case: 'container', value: { containerId: task.id } } as const)
        : status.runtimeStatus;
    const timestamp = timestampOf(this.nowMs);
    container.status = TaskStatus.create({ state, err, timestamp, runtimeStatus });
    this.#report(container);
  }
}
