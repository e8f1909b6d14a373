/** Batches task updates into one message per group of tasks with the same networks. */
import type { ToAllocator } from '../../../../shared/lanes/allocation.ts';

/** How the tasks of one service version are attached. */
export type Shape = {
  readonly service: number;
  readonly networks: readonly number[];
  readonly wanted: readonly string[];
};

type Columns = { readonly tasks: number[]; readonly nodes: number[] };

export class TaskGroups {
  readonly #gone: number[] = [];
  readonly #placed: Columns = { tasks: [], nodes: [] };
  readonly #holds = new Map<
    string,
    Columns & { readonly networks: readonly number[]; readonly addresses: string[] }
  >();
  readonly #requests = new Map<Shape, Columns>();

  /** Whether any removals or nodes of tasks are waiting to be sent. */
  get hasUpdates(): boolean {
    return this.#gone.length + this.#placed.tasks.length > 0;
  }

  gone(task: number): void {
    this.#gone.push(task);
  }

  placed(task: number, node: number): void {
    this.#placed.tasks.push(task);
    this.#placed.nodes.push(node);
  }

  hold(
    networks: readonly number[],
    one: { readonly task: number; readonly node: number; readonly addresses: readonly string[] },
  ): void {
    const key = networks.join(' ');
    let group = this.#holds.get(key);
    if (group === undefined) {
      group = { networks, tasks: [], nodes: [], addresses: [] };
      this.#holds.set(key, group);
    }
    group.tasks.push(one.task);
    group.nodes.push(one.node);
    group.addresses.push(...one.addresses);
  }

  /** Tasks share a message if they pass the same `shape` object. */
  request(shape: Shape, task: number, node: number): void {
    let group = this.#requests.get(shape);
    if (group === undefined) {
      group = { tasks: [], nodes: [] };
      this.#requests.set(shape, group);
    }
    group.tasks.push(task);
    group.nodes.push(node);
  }

  /** Returns the collected messages in a valid sending order, and resets. */
  take(): ToAllocator[] {
    const messages: ToAllocator[] = [];
    for (const { networks, addresses, ...columns } of this.#holds.values()) {
      messages.push({ t: 'hold', networks, addresses, ...typed(columns) });
    }
    for (const [shape, columns] of this.#requests) {
      messages.push({ t: 'request', ...shape, ...typed(columns) });
    }
    if (this.#placed.tasks.length > 0) messages.push({ t: 'placed', ...typed(this.#placed) });
    if (this.#gone.length > 0) messages.push({ t: 'gone', tasks: Int32Array.from(this.#gone) });
    this.#holds.clear();
    this.#requests.clear();
    this.#placed.tasks.length = 0;
    this.#placed.nodes.length = 0;
    this.#gone.length = 0;
    return messages;
  }
}

function typed({ tasks, nodes }: Columns): { tasks: Int32Array; nodes: Int32Array } {
  return { tasks: Int32Array.from(tasks), nodes: Int32Array.from(nodes) };
}
