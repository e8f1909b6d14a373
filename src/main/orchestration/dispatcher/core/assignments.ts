/**
 * Tracks what one node has been sent, and what to send next (DSP7 to DSP9).
 *
 * A node gets its tasks from ASSIGNED on, with the secrets and configs that they reference. Changes
 * are only marked here; `take` turns the marks into one message. The first message is the complete
 * set, however large. It cannot be split, because a node removes every task that is not in it.
 */
import type { TaskRow } from '../../../cluster/store/view.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';

/** A secret or a config, as tasks refer to it. */
export type Dependency = { readonly kind: 'secret' | 'config'; readonly id: string };

/** A message's content as IDs; the shell looks up and encodes the objects. */
export type Delta = {
  readonly complete: boolean;
  readonly dependencies: readonly Dependency[];
  readonly tasks: readonly string[];
  readonly removedTasks: readonly string[];
  readonly releasedDependencies: readonly Dependency[];
};

/** Whether there is nothing to send. */
export const isNothing = (delta: Delta): boolean =>
  !delta.complete &&
  delta.dependencies.length +
    delta.tasks.length +
    delta.removedTasks.length +
    delta.releasedDependencies.length ===
    0;

const NONE: readonly Dependency[] = [];

/** The secrets and configs that a task's spec names, each once. */
export function dependenciesOf(row: Pick<TaskRow, 'shared'>): readonly Dependency[] {
  const { spec } = row.shared();
  const { runtime, resourceReferences } = spec;
  const isNeedy =
    resourceReferences.length > 0 ||
    (runtime?.case === 'container' &&
      runtime.value.secrets.length + runtime.value.configs.length > 0);
  if (!isNeedy) return NONE;
  const found = new Map<string, Dependency>();
  const add = (kind: Dependency['kind'], id: string): void => {
    found.set(`${kind}/${id}`, { kind, id });
  };
  if (spec.runtime?.case === 'container') {
    spec.runtime.value.secrets.forEach((s) => add('secret', s.secretId));
    spec.runtime.value.configs.forEach((c) => add('config', c.configId));
  }
  for (const reference of spec.resourceReferences) {
    if (reference.resourceType === 1) add('secret', reference.resourceId);
    if (reference.resourceType === 2) add('config', reference.resourceId);
  }
  return [...found.values()];
}

/** Whether a committed change of a task must be sent to its node. */
export function mustSend(old: TaskRow, row: TaskRow): boolean {
  return (
    row.state <= TaskState.ASSIGNED || old.desiredState !== row.desiredState || !row.sameBody(old)
  );
}

export class NodeAssignments {
  /** The dependencies of each task that has any and has not ended. */
  readonly #needs = new Map<string, readonly Dependency[]>();
  /** Users of each dependency that the node holds. */
  readonly #users = new Map<
    string,
    { readonly dependency: Dependency; readonly tasks: Set<string> }
  >();
  /**
   * Marked tasks: to send for the first time, to resend, or only to check for having ended. The
   * node has all its tasks except the new ones here, so an unchanged task needs no state.
   */
  readonly #changed = new Map<string, 'new' | 'send' | 'check'>();
  readonly #removed = new Set<string>();
  #complete = true;

  /** Marks a task that was assigned to the node. */
  add(taskId: string): void {
    this.#changed.set(taskId, this.#removed.delete(taskId) ? 'send' : 'new');
  }

  /** Marks a task whose change must be sent. */
  change(taskId: string): void {
    if (this.#changed.get(taskId) !== 'new') this.#changed.set(taskId, 'send');
  }

  /** Marks a task of the node that is no longer in the store. */
  remove(taskId: string): void {
    if (this.#changed.get(taskId) !== 'new') this.#removed.add(taskId);
    this.#changed.delete(taskId);
  }

  /** Marks a task that has ended, so that its dependencies are released. */
  end(taskId: string): void {
    if (this.#needs.has(taskId) && !this.#changed.has(taskId)) this.#changed.set(taskId, 'check');
  }

  /** The number of marked tasks. */
  get size(): number {
    return this.#changed.size + this.#removed.size;
  }

  get pending(): boolean {
    return this.#complete || this.#changed.size > 0 || this.#removed.size > 0;
  }

  /**
   * The next message's content; undefined if there is nothing to send. `get` reads committed tasks.
   * After the first call, it takes at most `changesMax` changed tasks, oldest first.
   */
  take(get: (taskId: string) => TaskRow | undefined, changesMax = Infinity): Delta | undefined {
    const complete = this.#complete;
    let left = complete ? Infinity : changesMax;
    const dependencies: Dependency[] = [];
    const released: Dependency[] = [];
    const tasks: string[] = [];
    for (const [taskId, what] of this.#changed) {
      if (left === 0) break;
      left -= 1;
      this.#changed.delete(taskId);
      const row = get(taskId);
      if (row === undefined) {
        if (what !== 'new') this.#removed.add(taskId);
        continue;
      }
      const ended = row.state > TaskState.RUNNING;
      const needed = ended ? NONE : dependenciesOf(row);
      if (!ended) dependencies.push(...this.#hold(taskId, needed));
      else released.push(...this.#release(taskId));
      if (what !== 'check') tasks.push(taskId);
      if (needed.length > 0) this.#needs.set(taskId, needed);
    }
    for (const taskId of this.#removed) released.push(...this.#release(taskId));
    const removedTasks = [...this.#removed];
    this.#removed.clear();
    this.#complete = false;
    const releasedDependencies = released.filter((d) => !this.#users.has(`${d.kind}/${d.id}`));
    const delta = { complete, dependencies, tasks, removedTasks, releasedDependencies };
    return isNothing(delta) ? undefined : delta;
  }

  /** Records a task's dependencies; returns those that the node does not have yet. */
  #hold(taskId: string, needed: readonly Dependency[]): Dependency[] {
    const fresh: Dependency[] = [];
    for (const dependency of needed) {
      const key = `${dependency.kind}/${dependency.id}`;
      const held = this.#users.get(key);
      if (held !== undefined) {
        held.tasks.add(taskId);
        continue;
      }
      this.#users.set(key, { dependency, tasks: new Set([taskId]) });
      fresh.push(dependency);
    }
    return fresh;
  }

  /** Releases a task's dependencies; returns those that are now unused. */
  #release(taskId: string): Dependency[] {
    const free: Dependency[] = [];
    for (const dependency of this.#needs.get(taskId) ?? NONE) {
      const key = `${dependency.kind}/${dependency.id}`;
      const held = this.#users.get(key);
      if (held === undefined || !held.tasks.delete(taskId) || held.tasks.size > 0) continue;
      this.#users.delete(key);
      free.push(dependency);
    }
    this.#needs.delete(taskId);
    return free;
  }
}
