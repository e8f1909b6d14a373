/**
 * A worker: real are its tasks' machines with the simulated executor, what it does with assignments, and how it
 * gathers reports; simulated are its sessions with the leader, whose calls may be late, lost and doubled.
 */
import assert from 'node:assert/strict';
import { Assignments } from '../../../src/main/orchestration/agent/assignments.ts';
import { Dependencies } from '../../../src/main/orchestration/agent/dependencies.ts';
import { Reporter } from '../../../src/main/orchestration/agent/reporter.ts';
import { MemoryTasks } from '../../../src/main/orchestration/agent/testing/memory-tasks.ts';
import type { Inbox } from '../../../src/main/orchestration/dispatcher/testing/calls.ts';
import { silentLog } from '../../../src/main/log.ts';
import type { Store } from '../../../src/main/cluster/store/transaction.ts';
import { TaskThreads } from '../../../src/main/orchestration/agent/tasks.ts';
import type { FromTasks, ToTasks } from '../../../src/shared/lanes/tasks.ts';
import type { AssignmentsMessage } from '../../../src/shared/wire/gen/dispatcher.ts';
import { type NodeDescription, NodeStatusState } from '../../../src/shared/wire/gen/types.ts';
import type { StopReason } from '../../../src/shared/model/nodes/node-status.ts';
import { durationMs } from '../../../src/shared/model/time.ts';
import { TaskHost } from '../../../src/workers/tasks/task-host.ts';
import { simulatedExecutor } from '../../../src/workers/tasks/executors/simulated/executor.ts';
import type { SimulatedLeader } from './leader.ts';
import { checkPayloads } from './payloads.ts';
import type { Running } from './running.ts';
import { type Core, SimulatedThreads, type ThreadWorld } from './threads.ts';

type Served = Pick<SimulatedLeader, 'calls' | 'nodeCalls'>;

export type WorkerWorld = ThreadWorld & {
  /** Whom a new session reaches. */
  readonly leader: () => Served;
  readonly note: (what: string) => void;
  /** What is committed, for checks. */
  readonly store: Store;
  /** Sees what really runs. */
  readonly running: Running;
  /** Something is as it must not be. */
  readonly fail: (error: unknown) => void;
};

/** How long a call is under way at most, each way. */
const PASSAGE_MS = 3;
/** A call that is not answered fails after so long. */
const TIMEOUT_MS = 5000;
/** Between two sessions. */
const PAUSE_MS = 1000;

const OPTIONS = { nanoCpus: 4e9, memoryBytes: 4 * 2 ** 30 };
const PLAN = {
  prepareMs: [0, 40],
  startMs: [0, 40],
  stopMs: [0, 60],
} as const;

/** From the start of a process to its end. */
type Life = {
  readonly controllers: TaskThreads;
  readonly threads: SimulatedThreads<ToTasks, FromTasks>;
  readonly assignments: Assignments;
  readonly dependencies: Dependencies;
  readonly reporter: Reporter;
  sessionId: string;
  /** With whom it has a session. */
  session: Served | undefined;
  isLeaving: boolean;
  /** The word that it has left is on its way: as an agent does, it opens no other session meanwhile. */
  sendsFarewell: boolean;
  /** Tasks that the machine still has, once the node leaves. */
  readonly left: Set<string>;
  isOver: boolean;
  /** Ends the session that there is. */
  endSession: (error: unknown) => void;
};

/** A session is over for any reason. */
class SessionEnded extends Error {
  override readonly name = 'SessionEnded';
}

export class SimulatedWorker {
  readonly id: string;
  /** Which ways are cut: nothing comes through there. */
  readonly cut = { there: false, back: false };
  /** Calls of 100 that are made twice, or whose answer is lost. */
  faultPercent = 0;
  #devices: readonly string[] = ['a', 'b'];
  readonly #world: WorkerWorld;
  /** On its disk. */
  readonly #tasks = new MemoryTasks();
  #life: Life | undefined;

  constructor(id: string, world: WorkerWorld) {
    this.id = id;
    this.#world = world;
  }

  get isUp(): boolean {
    return this.#life !== undefined;
  }

  /** Starts the process; one that is about to leave begins anew. */
  start(): void {
    if (this.#life?.isLeaving === true) this.crash();
    if (this.#life !== undefined) return;
    const life = this.#begin();
    this.#life = life;
    this.#world.note(`${this.id} starts`);
    void life.controllers.start().then(() => this.#holdSessions(life));
  }

  /** The process ends at once; what its tasks have become stays on its disk, and they go on. */
  crash(): void {
    const life = this.#life;
    if (life === undefined) return;
    this.#world.note(`${this.id} crashes`);
    this.#life = undefined;
    life.isOver = true;
    life.reporter.close();
    void life.controllers.stop();
  }

  /** Its tasks end and are taken away; then it tells the leader, and the process ends. */
  leave(): void {
    const life = this.#life;
    if (life === undefined) return;
    this.#world.note(`${this.id} leaves`);
    void this.#depart(life)
      .catch((error: unknown) => this.#world.note(`${this.id} could not say so: ${String(error)}`))
      .then(() => this.#life === life && this.crash());
  }

  /** SIGTERM: it tells the leader why, if it can, and the process ends. Its tasks keep running. */
  stop(reason: StopReason): void {
    const life = this.#life;
    if (life === undefined) return;
    this.#world.note(`${this.id} stops: ${reason}`);
    life.isLeaving = true;
    life.sendsFarewell = true;
    const { session, sessionId } = life;
    const request = { sessionId, hostShutdown: reason === 'hostShutdown' };
    void this.#pass('there')
      .then(() => session?.nodeCalls.ask(this.id, 'AnnounceStop', request))
      .catch((error: unknown) => this.#world.note(`${this.id} could not say so: ${String(error)}`))
      .then(() => this.#life === life && this.crash());
  }

  async #depart(life: Life): Promise<void> {
    life.isLeaving = true;
    // A process that is killed at this very moment writes nothing more.
    await this.#sleep(0);
    if (life.isOver) return;
    for (const id of this.#tasks.ids()) life.left.add(id);
    await life.assignments.leave();
    while (life.left.size > 0 && !life.isOver) await this.#sleep(10);
    const { session } = life;
    if (life.isOver || session === undefined) return;
    life.sendsFarewell = true;
    await this.#pass('there');
    await session.nodeCalls.ask(this.id, 'Depart', { sessionId: life.sessionId });
    if (life.isOver) return; // its next life may have registered
    const node = this.#world.store.view((view) => view.nodes.get(this.id));
    this.#check(() =>
      assert.equal(node?.status.state, NodeStatusState.DOWN, `${this.id} has left`),
    );
  }

  /** Its calls arrive again, each once. */
  heal(): void {
    this.cut.there = false;
    this.cut.back = false;
    this.faultPercent = 0;
  }

  /** The thread of its tasks dies. */
  killThread(): void {
    void this.#life?.threads.kill();
  }

  /** One of its devices is another from now on. */
  replaceDevice(): void {
    const [, kept = ''] = this.#devices;
    this.#devices = [kept, `${kept}+`];
    this.#life?.endSession(new SessionEnded('it offers something else'));
  }

  /** @param isAtRest the leader knows what tasks have come to */
  checkPayloads(isAtRest: boolean): void {
    const life = this.#life;
    if (life === undefined) return;
    const worker = { tasks: this.#tasks, held: life.dependencies };
    const { store } = this.#world;
    this.#check(() => store.view((view) => checkPayloads(worker, view, isAtRest)));
  }

  #check(check: () => void): void {
    try {
      check();
    } catch (error) {
      this.#world.fail(error);
    }
  }

  #begin(): Life {
    const { time, random } = this.#world;
    const dependencies = new Dependencies();
    let threads: SimulatedThreads<ToTasks, FromTasks> | undefined;
    const executor = { kind: 'simulated', seed: 1, ...OPTIONS, plan: PLAN } as const;
    const controllers = new TaskThreads({
      nodeId: this.id,
      hostname: this.id,
      executor,
      log: silentLog,
      source: {
        tasks: () => this.#tasks.all(),
        secrets: () => dependencies.secrets(),
        configs: () => dependencies.configs(),
      },
      open: (options) => (threads = new SimulatedThreads(options, { time, random }, this.#core)),
      onStatuses: async (updates) => {
        if (life.isOver) return;
        this.#check(() => this.#world.running.report(this.id, updates));
        await this.#tasks.setStatuses(updates);
        for (const { taskId, status } of updates) life.reporter.report(taskId, status);
      },
      onRemoved: (ids) => {
        for (const id of ids) life.left.delete(id);
      },
    });
    const reporter = new Reporter((error) => life.endSession(error), time.turns);
    const forget = (id: string): void => reporter.forget(id);
    const assignments = new Assignments(this.#tasks, dependencies, controllers, forget);
    if (threads === undefined) throw new Error('nobody has opened threads');
    const life: Life = {
      controllers,
      threads,
      assignments,
      dependencies,
      reporter,
      sessionId: '',
      session: undefined,
      isLeaving: false,
      sendsFarewell: false,
      left: new Set(),
      isOver: false,
      endSession: () => undefined,
    };
    return life;
  }

  readonly #core = (lane: ConstructorParameters<typeof TaskHost>[0]['lane']): Core<ToTasks> => {
    const { time } = this.#world;
    const clock = { agenda: time.agenda, nowMs: time.nowMs };
    const node = { nodeId: this.id, hostname: this.id };
    const simulated = simulatedExecutor(node, clock, { ...OPTIONS, plan: PLAN });
    const executor = {
      ...simulated,
      describe: async () => this.#offer(await simulated.describe()),
    };
    const log = silentLog;
    const own = { nodeId: this.id, index: 0, threads: 1 };
    const engine = new TaskHost({ ...own, executor, clock, log, lane });
    const opened = engine.open();
    return {
      handle: (messages) => {
        void opened.then(() => engine.handle(messages));
        return undefined;
      },
    };
  };

  #offer(description: NodeDescription): NodeDescription {
    const generic = this.#devices.map((value) => ({
      resource: { case: 'namedResourceSpec', value: { kind: 'gpu', value } } as const,
    }));
    const { nanoCpus = 0, memoryBytes = 0 } = description.resources ?? {};
    return { ...description, resources: { nanoCpus, memoryBytes, generic } };
  }

  #sleep(ms: number): Promise<void> {
    return new Promise((resolve) => void this.#world.time.after(ms, resolve));
  }

  /** The way to the leader, or back. */
  async #pass(way: 'there' | 'back'): Promise<void> {
    const { random } = this.#world;
    await this.#sleep(random.unit() * PASSAGE_MS);
    if (!this.cut[way]) return;
    await this.#sleep(TIMEOUT_MS);
    throw new SessionEnded('no answer');
  }

  async #holdSessions(life: Life): Promise<void> {
    while (!life.isOver && !life.sendsFarewell) {
      try {
        await this.#holdSession(life);
      } catch (error) {
        this.#world.note(`${this.id} has no session: ${String(error)}`);
      }
      await this.#sleep(this.#world.random.unit() * PAUSE_MS);
    }
  }

  async #holdSession(life: Life): Promise<void> {
    const { leader, note } = this.#world;
    const description = await life.controllers.describe();
    await this.#pass('there');
    const served = leader();
    const { calls } = served;
    const { sessionId: before, reporter } = life;
    const messages = calls.open(this.id, 'Session', { description, sessionId: before });
    const ends = [() => void messages.cancel()];
    let isOver = false;
    const goesOn = (): boolean => !isOver && !life.isOver;
    try {
      const { sessionId } = await messages.next();
      await this.#pass('back');
      if (!goesOn()) return;
      note(`${this.id} is registered`);
      life.sessionId = sessionId;
      life.session = served;
      const ended = new Promise<never>((_, reject) => (life.endSession = reject));
      this.#reportAll(life);
      reporter.open((updates) => this.#report(served, sessionId, updates));
      const assigned = calls.open(this.id, 'Assignments', { sessionId });
      ends.push(() => void assigned.cancel());
      const follow = this.#follow(life.assignments, assigned, goesOn);
      const beat = this.#beat(served, sessionId, goesOn);
      await Promise.race([ended, messages.ended, beat, follow]);
    } finally {
      isOver = true;
      life.session = undefined;
      reporter.close();
      for (const end of ends) end();
    }
  }

  /** A session stands: everything that this node knows of its tasks is told again. */
  #reportAll({ reporter }: Life): void {
    for (const id of this.#tasks.ids()) {
      const status = this.#tasks.status(id);
      if (status !== undefined) reporter.report(id, status);
    }
  }

  async #report(
    { calls }: Served,
    sessionId: string,
    updates: Parameters<Parameters<Reporter['open']>[0]>[0],
  ): Promise<void> {
    const { random } = this.#world;
    const hasFault = random.below(100) < this.faultPercent;
    await this.#pass('there');
    await calls.ask(this.id, 'UpdateTaskStatus', { sessionId, updates });
    if (hasFault) {
      // It comes once more, when other things have happened.
      void this.#sleep(random.unit() * 500)
        .then(() => calls.ask(this.id, 'UpdateTaskStatus', { sessionId, updates }))
        .catch(() => undefined);
    }
    await this.#pass('back');
    if (hasFault && random.below(2) === 0) throw new SessionEnded('the answer was lost');
  }

  async #beat({ calls }: Served, sessionId: string, goesOn: () => boolean): Promise<void> {
    while (goesOn()) {
      await this.#pass('there');
      if (!goesOn()) return;
      const { period } = await calls.ask(this.id, 'Heartbeat', { sessionId });
      await this.#pass('back');
      await this.#sleep(durationMs(period));
    }
  }

  async #follow(
    assignments: Assignments,
    messages: Inbox<AssignmentsMessage>,
    goesOn: () => boolean,
  ): Promise<void> {
    assignments.open();
    while (goesOn()) {
      const message = await messages.next();
      await this.#pass('back');
      if (!goesOn()) return;
      await assignments.apply(message);
      this.checkPayloads(false);
    }
  }
}
