/**
 * Applies assignments to this node: secrets and configs first, then tasks (AGT4 to AGT6). A task
 * reaches its controller only after it is in the database, so that a restart finds it.
 */
import {
  AssignmentChangeAssignmentAction,
  AssignmentsMessageType,
  type AssignmentsMessage,
} from '../../../shared/wire/gen/dispatcher.ts';
import { Task, type Config, type Secret } from '../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../shared/wire/gen/types.ts';
import type { TaskThreads } from './tasks.ts';
import type { Dependencies } from './dependencies.ts';
import type { TaskStorage } from './task-database.ts';

/** A message is out of sequence, so the stream must be reopened. */
export class AssignmentGap extends Error {
  override readonly name = 'AssignmentGap';
}

const nothing = (): void => undefined;

type Sorted = {
  readonly tasks: Task[];
  readonly removedTasks: string[];
  readonly secrets: Secret[];
  readonly droppedSecrets: string[];
  readonly configs: Config[];
  readonly droppedConfigs: string[];
};

function sort(message: AssignmentsMessage): Sorted {
  const sorted: Sorted = {
    tasks: [],
    removedTasks: [],
    secrets: [],
    droppedSecrets: [],
    configs: [],
    droppedConfigs: [],
  };
  for (const { assignment, action } of message.changes) {
    const item = assignment?.item;
    const remove = action === AssignmentChangeAssignmentAction.REMOVE;
    switch (item?.case) {
      case 'task':
        if (remove) sorted.removedTasks.push(item.value.id);
        else sorted.tasks.push(item.value);
        break;
      case 'secret':
        if (remove) sorted.droppedSecrets.push(item.value.id);
        else sorted.secrets.push(item.value);
        break;
      case 'config':
        if (remove) sorted.droppedConfigs.push(item.value.id);
        else sorted.configs.push(item.value);
        break;
      case 'volume':
      case undefined:
        break;
    }
  }
  return sorted;
}

/** The calls that this module makes to the threads that run the tasks' controllers. */
export type Controllers = Pick<
  TaskThreads,
  'assign' | 'remove' | 'changeSecrets' | 'changeConfigs' | 'replaceDependencies'
>;

export class Assignments {
  readonly #database: TaskStorage;
  readonly #dependencies: Dependencies;
  readonly #controllers: Controllers;
  readonly #onRemove: (taskId: string) => void;
  #last = '';
  #left = false;
  /** Serializes messages, because an ended session may still be applying its last one. */
  #turn: Promise<void> = Promise.resolve();

  /** `onRemove` is called for each task that is no longer assigned to this node. */
  constructor(
    database: TaskStorage,
    dependencies: Dependencies,
    controllers: Controllers,
    onRemove: (taskId: string) => void,
  ) {
    this.#database = database;
    this.#dependencies = dependencies;
    this.#controllers = controllers;
    this.#onRemove = onRemove;
  }

  /** Starts a new stream, whose first message is a complete set. */
  open(): void {
    this.#last = '';
  }

  /**
   * Applies a message in order. Does nothing after `leave`.
   *
   * @throws AssignmentGap before applying anything
   */
  apply(message: AssignmentsMessage): Promise<void> {
    return this.#next(() => this.#apply(message));
  }

  #next(work: () => Promise<void>): Promise<void> {
    const done = this.#turn.then(work);
    this.#turn = done.then(nothing, nothing); // the caller gets the error
    return done;
  }

  async #apply(message: AssignmentsMessage): Promise<void> {
    if (this.#left) return;
    if (message.appliesTo !== this.#last) {
      throw new AssignmentGap(`assignments apply to "${message.appliesTo}", not "${this.#last}"`);
    }
    this.#last = message.resultsIn;
    const complete = message.type === AssignmentsMessageType.COMPLETE;
    const sorted = sort(message);
    this.#applyDependencies(sorted, complete);
    if (complete) {
      const named = new Set(sorted.tasks.map((task) => task.id));
      sorted.removedTasks.push(...this.#database.ids().filter((id) => !named.has(id)));
    }
    await this.#assign(sorted.tasks);
    await this.#remove(sorted.removedTasks);
  }

  async #assign(tasks: readonly Task[]): Promise<void> {
    await this.#database.assign(tasks);
    const stored = tasks.flatMap(({ id }) => {
      const bytes = this.#database.get(id);
      return bytes === undefined ? [] : { id, bytes };
    });
    if (stored.length > 0) await this.#controllers.assign(stored);
  }

  #applyDependencies(sorted: Sorted, complete: boolean): void {
    const { secrets, droppedSecrets, configs, droppedConfigs } = sorted;
    if (complete) this.#dependencies.clear();
    this.#dependencies.changeSecrets(secrets, droppedSecrets);
    this.#dependencies.changeConfigs(configs, droppedConfigs);
    if (complete) {
      this.#controllers.replaceDependencies();
      return;
    }
    if (secrets.length + droppedSecrets.length > 0) {
      this.#controllers.changeSecrets(secrets, droppedSecrets);
    }
    if (configs.length + droppedConfigs.length > 0) {
      this.#controllers.changeConfigs(configs, droppedConfigs);
    }
  }

  async #remove(ids: readonly string[]): Promise<void> {
    if (ids.length === 0) return;
    for (const id of ids) this.#onRemove(id);
    await this.#database.remove(ids);
    this.#controllers.remove(ids);
  }

  /** Stops all tasks without removing them. */
  shutDown(): Promise<void> {
    const desiredState = TaskState.SHUTDOWN;
    return this.#next(() =>
      this.#assign(
        Array.from(this.#database.all(), ({ bytes }) => ({ ...Task.decode(bytes), desiredState })),
      ),
    );
  }

  /** Stops and removes all tasks and their secrets, and accepts no more assignments. */
  leave(): Promise<void> {
    return this.#next(async () => {
      this.#left = true;
      await this.#remove(this.#database.ids());
      this.#dependencies.clear();
      this.#controllers.replaceDependencies();
    });
  }
}
