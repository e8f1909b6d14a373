/**
 * The tasks as rows of a few integers: state, shape, node and queue position. Queues are numbered,
 * doubly linked lists, so a task can leave from any position.
 */
import assert from 'node:assert/strict';
import {
  grownFloat64,
  grownInt32,
  largest,
  type Int32List,
  valueAt,
} from '../../../shared/kit/columns.ts';
import type { Picks } from './picks.ts';

export const TASK = {
  /** No task has this number. */
  none: 0,
  /** Waits for a node. */
  waiting: 1,
  /** Has a preassigned node, and waits for it to fit. */
  confirming: 2,
  /** Is assigned to a node, and holds resources there. */
  held: 3,
} as const;

const NONE = -1;

/**
 * A row has the state and flags at offset 0, then the fields below. It is four words, so it fits in
 * one cache line.
 */
const ROW = 4;
const SHAPE = 1;
const NODE = 2;
/** The offset of the version of a waiting task's last reported explanation; 0 for none. */
const REPORTED = 3;
/**
 * The offset of the index of the `Tally` entry that counts an active task. It shares a word with
 * `REPORTED`, since no task is both waiting and active.
 */
const ENTRY = REPORTED;

/** `#links` has two words per task: the next and the previous task in its queue. */
const LINKS = 2;
const PREVIOUS = 1;

const STATE_MASK = 3;
/** Flag: the task is meant to run, and counts toward its node's load. */
const ACTIVE = 4;
/** Flag: the scheduler chose the task's node, so a failure counts against that node. */
const CHOSEN = 8;
/** Flag: the task's node was preassigned. */
const PRESET = 16;

/**
 * `#queues` has three words per queue: first task, last task and length. Task numbers are stored
 * plus one, so 0 means none.
 */
const QUEUE = 3;
const LAST = 1;
const LENGTH = 2;

export class TaskTable {
  #rows = new Int32Array(64 * ROW);
  /** The queues' links, stored apart so that iterating over a queue does not load the rows. */
  #links = new Int32Array(64 * LINKS);
  #queues = new Int32Array(64 * QUEUE);
  /**
   * For each preassigned task, the position in the log of node changes at which its node was last
   * checked; -1 for never.
   */
  #askedAt = new Float64Array(0);

  /** Adds a new task with a preassigned node. */
  enter(task: number, shape: number, node: number): void {
    if (task < 0) assert.fail(`task number ${task} is out of range`);
    const rows = this.#rowsTo(task);
    if (this.state(task) !== TASK.none) assert.fail(`task ${task} is known already`);
    const row = task * ROW;
    rows[row] = PRESET;
    rows[row + SHAPE] = shape;
    rows[row + NODE] = node;
    rows[row + REPORTED] = 0;
  }

  /** Adds new tasks, given as parallel arrays. Each waits in the queue `firstQueue + shape`. */
  enterWaiting(tasks: Int32Array, shapes: Int32Array, firstQueue: number): void {
    const most = largest(tasks);
    const rows = this.#rowsTo(most);
    const links = this.#linksTo(most);
    const queues = this.#queuesTo(firstQueue + largest(shapes));
    for (let i = 0; i < tasks.length; i++) {
      const task = tasks[i]!;
      const shape = shapes[i]!;
      if (task < 0) assert.fail(`task number ${task} is out of range`);
      const row = task * ROW;
      if ((rows[row]! & STATE_MASK) !== TASK.none) assert.fail(`task ${task} is known already`);
      const at = (firstQueue + shape) * QUEUE;
      const last = queues[at + LAST]! - 1;
      rows[row] = TASK.waiting;
      rows[row + SHAPE] = shape;
      rows[row + NODE] = NONE;
      rows[row + REPORTED] = 0;
      links[task * LINKS] = NONE;
      links[task * LINKS + PREVIOUS] = last;
      if (last === NONE) queues[at] = task + 1;
      else links[last * LINKS] = task;
      queues[at + LAST] = task + 1;
      queues[at + LENGTH]!++;
    }
  }

  state(task: number): number {
    return this.#word(task, 0) & STATE_MASK;
  }

  shape(task: number): number {
    return this.#rows[task * ROW + SHAPE] ?? NONE;
  }

  /** The node that the task is on or is meant for, or -1. */
  node(task: number): number {
    return this.#rows[task * ROW + NODE] ?? NONE;
  }

  isActive(task: number): boolean {
    return (this.#word(task, 0) & ACTIVE) !== 0;
  }

  isChosen(task: number): boolean {
    return (this.#word(task, 0) & CHOSEN) !== 0;
  }

  isPreset(task: number): boolean {
    return (this.#word(task, 0) & PRESET) !== 0;
  }

  reported(task: number): number {
    return this.#word(task, REPORTED);
  }

  setReported(task: number, reported: number): void {
    this.#rows[task * ROW + REPORTED] = reported;
  }

  askedAt(task: number): number {
    return this.#askedAt[task] ?? NONE;
  }

  setAskedAt(task: number, position: number): void {
    this.#askedAt = grownFloat64(this.#askedAt, task);
    this.#askedAt[task] = position;
  }

  /** The index of the `Tally` entry (service and node) that counts an active task. */
  entry(task: number): number {
    return this.#word(task, ENTRY);
  }

  /**
   * Puts the task on a node.
   * @param entry the index of the `Tally` entry that counts the task, or -1 if it is not active
   */
  hold(task: number, node: number, entry: number): void {
    const row = task * ROW;
    const preset = (this.#rows[row] ?? 0) & PRESET;
    const active = entry === NONE ? 0 : ACTIVE;
    this.#rows[row] = TASK.held | preset | (preset === 0 ? CHOSEN : 0) | active;
    this.#rows[row + NODE] = node;
    this.#rows[row + ENTRY] = entry;
  }

  deactivate(task: number): void {
    this.#rows[task * ROW] = this.#word(task, 0) & ~ACTIVE;
  }

  /** Queues a task, and forgets its reported pending reason and when its node was last checked. */
  enqueue(task: number, state: typeof TASK.waiting | typeof TASK.confirming, queue: number): void {
    const rows = this.#rows;
    const row = task * ROW;
    rows[row] = state | (valueAt(rows, row) & PRESET);
    rows[row + REPORTED] = 0;
    if (state === TASK.waiting) rows[row + NODE] = NONE;
    else this.setAskedAt(task, NONE);
    const at = queue * QUEUE;
    const queues = this.#queuesTo(queue);
    const links = this.#linksTo(task);
    const last = valueAt(queues, at + LAST) - 1;
    links[task * LINKS] = NONE;
    links[task * LINKS + PREVIOUS] = last;
    if (last === NONE) queues[at] = task + 1;
    else links[last * LINKS] = task;
    queues[at + LAST] = task + 1;
    queues[at + LENGTH] = valueAt(queues, at + LENGTH) + 1;
  }

  /** Takes the task out of the queue it waits in. */
  unqueue(task: number, queue: number): void {
    const links = this.#links;
    const queues = this.#queues;
    const at = queue * QUEUE;
    const next = valueAt(links, task * LINKS);
    const previous = valueAt(links, task * LINKS + PREVIOUS);
    if (previous === NONE) queues[at] = next + 1;
    else links[previous * LINKS] = next;
    if (next === NONE) queues[at + LAST] = previous + 1;
    else links[next * LINKS + PREVIOUS] = previous;
    queues[at + LENGTH] = valueAt(queues, at + LENGTH) - 1;
  }

  /**
   * Assigns the first tasks of a queue to the picked nodes, in order, and appends them to `held`.
   */
  holdFirst(queue: number, picks: Picks, held: Int32List): void {
    const count = picks.length;
    const nodes = picks.nodes.values;
    const entries = picks.entries.values;
    const from = held.extend(count);
    const tasks = held.values;
    const rows = this.#rows;
    const links = this.#links;
    const queues = this.#queues;
    const at = queue * QUEUE;
    let task = queues[at]! - 1;
    for (let i = 0; i < count; i++) {
      const row = task * ROW;
      tasks[from + i] = task;
      rows[row] = TASK.held | CHOSEN | ACTIVE;
      rows[row + NODE] = nodes[i]!;
      rows[row + ENTRY] = entries[i]!;
      task = links[task * LINKS]!;
    }
    queues[at] = task + 1;
    if (task === NONE) queues[at + LAST] = 0;
    else links[task * LINKS + PREVIOUS] = NONE;
    queues[at + LENGTH] = valueAt(queues, at + LENGTH) - count;
  }

  /** As `holdFirst`, for one task. @returns the task */
  holdOne(queue: number, node: number, entry: number): number {
    const rows = this.#rows;
    const links = this.#links;
    const queues = this.#queues;
    const at = queue * QUEUE;
    const task = queues[at]! - 1;
    const row = task * ROW;
    const next = links[task * LINKS]!;
    rows[row] = TASK.held | CHOSEN | ACTIVE;
    rows[row + NODE] = node;
    rows[row + ENTRY] = entry;
    queues[at] = next + 1;
    if (next === NONE) queues[at + LAST] = 0;
    else links[next * LINKS + PREVIOUS] = NONE;
    queues[at + LENGTH]!--;
    return task;
  }

  /** The first task of a queue, or -1. */
  first(queue: number): number {
    return (this.#queues[queue * QUEUE] ?? 0) - 1;
  }

  /** How many tasks are in a queue. */
  length(queue: number): number {
    return this.#queues[queue * QUEUE + LENGTH] ?? 0;
  }

  /** The task after this one in its queue, or -1. */
  next(task: number): number {
    return valueAt(this.#links, task * LINKS);
  }

  /** Removes the task; its number may be reused. */
  leave(task: number): void {
    this.#rows[task * ROW] = TASK.none;
  }

  /** Returns `#rows`, grown to include this task number. */
  #rowsTo(task: number): Int32Array {
    const end = (task + 1) * ROW;
    if (end > this.#rows.length) this.#rows = grownInt32(this.#rows, end - 1);
    return this.#rows;
  }

  /** Returns `#links`, grown to include this task number. */
  #linksTo(task: number): Int32Array {
    const end = (task + 1) * LINKS;
    if (end > this.#links.length) this.#links = grownInt32(this.#links, end - 1);
    return this.#links;
  }

  /** Returns `#queues`, grown to include this queue number. */
  #queuesTo(queue: number): Int32Array {
    const end = (queue + 1) * QUEUE;
    if (end > this.#queues.length) this.#queues = grownInt32(this.#queues, end - 1);
    return this.#queues;
  }

  #word(task: number, of: number): number {
    return this.#rows[task * ROW + of] ?? 0;
  }
}
