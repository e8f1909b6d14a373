/** Tells the user of `skein up` that a worker node has exited, where its tasks have moved, and that it is back. */
import type { Control } from '../../../shared/client/cluster.ts';
import { nodeName } from '../../../shared/client/diagnosis/diagnosis.ts';
import { slotName } from '../../../shared/client/task-order.ts';
import { isServing } from '../../../shared/model/tasks/task-condition.ts';
import type { Task } from '../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../shared/wire/gen/types.ts';
import { namesText } from '../present/plan.ts';

export type NodeFailuresOptions = {
  readonly control: Pick<Control, 'ListNodes' | 'ListTasks'>;
  /** How `skein` is typed here. */
  readonly skein: string;
  /** The command that starts the missing nodes. */
  readonly restart: string;
  readonly logFileOf: (node: string) => string;
};

export type Workers = { readonly running: readonly string[]; readonly exited: readonly string[] };

/** Ctrl-C waits for a call. */
const CALL = { timeoutMs: 2000 } as const;
const RUNNING = { desiredStates: [TaskState.RUNNING] };

export class NodeFailures {
  readonly #options: NodeFailuresOptions;
  readonly #exited = new Set<string>();
  /** The tasks of those nodes that have no running replacement yet. */
  readonly #lost = new Set<Task>();
  /** Kept until they are returned, because a call may fail in between. */
  readonly #lines: string[] = [];

  constructor(options: NodeFailuresOptions) {
    this.#options = options;
  }

  /** The lines for what has happened since the last call. It makes no request while all is well. */
  async observe({ running, exited }: Workers): Promise<readonly string[]> {
    for (const name of exited) if (!this.#exited.has(name)) await this.#noteExit(name);
    if (this.#lost.size > 0) await this.#noteMoves(running);
    for (const name of running) {
      if (!this.#exited.delete(name)) continue;
      const rebalance = `${this.#options.skein} rebalance`;
      this.#lines.push(`${name} is starting again. To move tasks back to it: ${rebalance}`);
    }
    return this.#lines.splice(0);
  }

  async #nodeNames(): Promise<ReadonlyMap<string, string>> {
    const { nodes } = await this.#options.control.ListNodes({}, CALL);
    return new Map(nodes.map((node) => [node.id, nodeName(node)]));
  }

  async #noteExit(name: string): Promise<void> {
    const { control, restart, logFileOf } = this.#options;
    const names = await this.#nodeNames();
    const { tasks } = await control.ListTasks({ filters: RUNNING }, CALL);
    // A global service's task has no slot, and does not move.
    const lost = tasks.filter(({ nodeId, slot }) => names.get(nodeId) === name && slot > 0);
    for (const task of lost) this.#lost.add(task);
    this.#exited.add(name);
    const slots = namesText(lost.map(slotName).toSorted());
    this.#lines.push(
      `${name} has exited; its log is ${logFileOf(name)}`,
      lost.length === 0
        ? 'The cluster keeps running.'
        : `The cluster keeps running, and replaces ${slots} once it counts the node as down, by default after about 15 s.`,
      `To start ${name} again, run this in another terminal: ${restart}`,
    );
  }

  async #noteMoves(running: readonly string[]): Promise<void> {
    const serviceIds = [...new Set(this.#lost.values().map(({ serviceId }) => serviceId))];
    const { tasks } = await this.#options.control.ListTasks(
      { filters: { ...RUNNING, serviceIds } },
      CALL,
    );
    const names = await this.#nodeNames();
    for (const old of this.#lost) {
      const from = names.get(old.nodeId) ?? old.nodeId;
      const inSlot = tasks.filter((t) => t.serviceId === old.serviceId && t.slot === old.slot);
      const next = inSlot.find((t) => t.id !== old.id && isServing(t, undefined));
      const isKept = running.includes(from) && inSlot.some(({ id }) => id === old.id);
      if (next !== undefined && next.nodeId !== old.nodeId)
        this.#lines.push(`${slotName(old)} has moved from ${from} to ${names.get(next.nodeId)}`);
      if (next !== undefined || isKept) this.#lost.delete(old);
    }
  }
}
