/**
 * Simulated task controllers without threads, for many workers in one process. Tasks go through a
 * container's states at once, and stop when they are told to.
 */
import { BUILD_VERSION } from '../../src/main/version.ts';
import { FACTS } from '../../src/shared/model/nodes/facts.ts';
import { timestampOf } from '../../src/shared/model/time.ts';
import { Task } from '../../src/shared/wire/gen/objects.ts';
import { NodeDescription, TaskState, TaskStatus } from '../../src/shared/wire/gen/types.ts';
import type { AgentControllers } from '../../src/main/orchestration/agent/agent.ts';
import { TaskLogs } from '../../src/main/orchestration/agent/task-logs.ts';
import type { StatusUpdate, StoredTask } from '../../src/main/orchestration/agent/tasks.ts';

/** The five states that Docker Engine reports while it starts a task. */
const STEPS = [
  [TaskState.ACCEPTED, 'accepted'],
  [TaskState.PREPARING, 'preparing'],
  [TaskState.READY, 'prepared'],
  [TaskState.STARTING, 'starting'],
  [TaskState.RUNNING, 'started'],
] as const;

const nothing = (): void => undefined;

export type SimulatedOptions = {
  readonly hostname: string;
  readonly onStatuses: (updates: readonly StatusUpdate[]) => void;
  readonly onRemoved: (ids: readonly string[]) => void;
  /**
   * `last` reports only the state that a task reaches; `each` also reports the intermediate ones.
   */
  readonly report: 'last' | 'each';
};

export class SimulatedControllers implements AgentControllers {
  readonly #options: SimulatedOptions;
  readonly #states = new Map<string, TaskState>();

  constructor(options: SimulatedOptions) {
    this.#options = options;
  }

  get size(): number {
    return this.#states.size;
  }

  async assign(tasks: readonly StoredTask[]): Promise<void> {
    const updates = tasks.flatMap((task) => this.#steps(task));
    if (this.#options.report === 'last') this.#options.onStatuses(updates);
    else for (const update of updates) this.#options.onStatuses([update]);
  }

  /** The status updates that take a task from its current state to its desired state. */
  #steps({ id, bytes }: StoredTask): StatusUpdate[] {
    const { desiredState, status } = Task.decode(bytes);
    const from = this.#states.get(id) ?? status.state;
    const timestamp = timestampOf(Date.now());
    const update = (state: TaskState, message: string): StatusUpdate => ({
      taskId: id,
      status: TaskStatus.create({ timestamp, state, message }),
    });
    if (desiredState >= TaskState.SHUTDOWN) {
      if (from > TaskState.RUNNING) return [];
      this.#states.set(id, TaskState.SHUTDOWN);
      return [update(TaskState.SHUTDOWN, 'shutdown')];
    }
    const steps = STEPS.filter(([state]) => state > from && state <= desiredState);
    const last = steps.at(-1);
    if (last === undefined) return [];
    this.#states.set(id, last[0]);
    return (this.#options.report === 'last' ? [last] : steps).map(([s, m]) => update(s, m));
  }

  remove(ids: readonly string[]): void {
    for (const id of ids) this.#states.delete(id);
    this.#options.onRemoved(ids);
  }

  changeSecrets(): void {}
  changeConfigs(): void {}
  replaceDependencies(): void {}

  async describe(): Promise<NodeDescription> {
    return NodeDescription.create({
      hostname: this.#options.hostname,
      platform: { os: 'linux', architecture: 'x86_64' },
      resources: { nanoCpus: 64e9, memoryBytes: 256 * 2 ** 30 },
      engine: {
        plugins: [
          { type: FACTS.runtime, name: 'simulated' },
          { type: FACTS.version, name: BUILD_VERSION },
          { type: 'Network', name: 'overlay' },
          { type: 'Network', name: 'host' },
        ],
      },
    });
  }

  logs(message: Parameters<AgentControllers['logs']>[0]): TaskLogs {
    return new TaskLogs({ message, threads: 0, credit: nothing, over: nothing });
  }
}
