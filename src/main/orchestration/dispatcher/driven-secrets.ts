/**
 * The driver-provided secrets of one node's tasks (DSP16, DSP17). A driver is called once per task,
 * and a task-specific value is sent under its own ID.
 */
import { Secret, type Task } from '../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../shared/wire/gen/types.ts';
import type { SecretDrivers } from '../../base/plugins/secret-drivers.ts';
import type { TaskRow, View } from '../../cluster/store/view.ts';
import { type Delta, dependenciesOf } from './core/assignments.ts';

/** Maximum concurrent driver calls per node. */
const CALLS = 16;

/** A secret to request from a driver. */
export type Want = { readonly secret: Secret; readonly task: Task };

type Answers = {
  readonly secrets: readonly { readonly taskId: string; readonly secret: Secret }[];
  /** Error messages by task ID. */
  readonly refused: ReadonlyMap<string, string>;
};

/** A pending message, and the driver calls that it needs first. */
export type Asking = {
  readonly delta: Delta;
  readonly dropped: readonly string[];
  readonly wants: readonly Want[];
};

/** The driver-provided part of a message. */
export type Given = {
  readonly secrets: readonly Secret[];
  /** IDs of the task-specific secrets of ended tasks. */
  readonly dropped: readonly string[];
};

export const NOTHING_GIVEN: Given = { secrets: [], dropped: [] };

const isEndedOrDeleted = (row: TaskRow | undefined): boolean =>
  row === undefined || row.state > TaskState.RUNNING;

export class DrivenSecrets {
  readonly #drivers: SecretDrivers;
  /** IDs of the driver-provided secrets that the node's tasks need. */
  readonly #kept = new Set<string>();
  /** By task ID: the task-specific secrets that were sent. */
  readonly #own = new Map<string, string[]>();

  constructor(drivers: SecretDrivers) {
    this.#drivers = drivers;
  }

  /** The driver calls needed before `delta` can be sent; usually none. */
  wants(view: View, delta: Delta): readonly Want[] {
    for (const { kind, id } of delta.dependencies) {
      if (kind === 'secret' && view.secrets.get(id)?.spec.driver !== undefined) this.#kept.add(id);
    }
    if (this.#kept.size === 0) return [];
    const wants = delta.tasks.flatMap((taskId) => this.#wantsOf(view, taskId));
    for (const { id } of delta.releasedDependencies) this.#kept.delete(id);
    return wants;
  }

  #wantsOf(view: View, taskId: string): readonly Want[] {
    const row = view.tasks.get(taskId);
    if (row === undefined || isEndedOrDeleted(row) || this.#own.has(taskId)) return [];
    const secrets = dependenciesOf(row)
      .filter(({ kind, id }) => kind === 'secret' && this.#kept.has(id))
      .flatMap(({ id }) => view.secrets.get(id) ?? []);
    if (secrets.length === 0) return [];
    this.#own.set(taskId, []);
    const task = row.toTask();
    return secrets.map((secret) => ({ secret, task }));
  }

  /** Forgets ended tasks and returns the IDs of their task-specific secrets. */
  drop(view: View): readonly string[] {
    const dropped: string[] = [];
    for (const [taskId, ids] of this.#own) {
      if (!isEndedOrDeleted(view.tasks.get(taskId))) continue;
      dropped.push(...ids);
      this.#own.delete(taskId);
    }
    return dropped;
  }

  /** Calls the drivers and returns their secrets and errors. Never rejects. */
  async ask(wants: readonly Want[]): Promise<Answers> {
    const secrets: Answers['secrets'][number][] = [];
    const refused = new Map<string, string>();
    const queue = wants.values();
    const work = async (): Promise<void> => {
      for (const { secret, task } of queue) {
        try {
          secrets.push({ taskId: task.id, secret: await this.#get(secret, task) });
        } catch (error) {
          refused.set(task.id, error instanceof Error ? error.message : String(error));
        }
      }
    };
    await Promise.all(Array.from({ length: Math.min(CALLS, wants.length) }, work));
    return { secrets, refused };
  }

  async #get(secret: Secret, task: Task): Promise<Secret> {
    const { value, isForOne } = await this.#drivers.get(secret, task);
    const spec = { ...secret.spec, data: value };
    if (!isForOne) return { ...secret, spec };
    const id = `${secret.id}.${task.id}`;
    this.#own.get(task.id)?.push(id);
    return Secret.create({ ...secret, id, spec, internal: true });
  }
}
