/** The tasks of one host on one network, and how a message from the leader has changed them. */
import { deepEqual } from '../../kit/deep-equal.ts';
import { type NeighbourTask, NetworkChanges, NetworkMachine } from '../../wire/gen/routes.ts';

export const ATTACHMENT_ID = 'attachment';

export const isAttachment = ({ id }: NeighbourTask): boolean => id === ATTACHMENT_ID;

export type Host = Pick<NetworkMachine, 'networkId' | 'id' | 'address' | 'wireguard'> & {
  readonly hasAttachment: boolean;
};

/** A task or an attachment. It is replaced when the task or its host changes, so it can be the key of an index. */
export type HostTask = { readonly host: Host; readonly task: NeighbourTask };

/** A task that has changed is in both sets, as two objects. */
export class TaskChanges {
  readonly removed = new Set<HostTask>();
  readonly added = new Set<HostTask>();
  /** Whether a host has joined or left, or has another address or key. */
  hasHostChanged = false;

  remove(entry: HostTask): void {
    if (!this.added.delete(entry)) this.removed.add(entry);
  }
}

export class HostTasks {
  #host: Host;
  /** By ID. */
  readonly #tasks = new Map<string, HostTask>();
  #attachments: readonly HostTask[] = [];
  #encoded: Uint8Array | undefined;

  constructor({ networkId, id }: NetworkMachine) {
    this.#host = { networkId, id, address: '', wireguard: undefined, hasAttachment: false };
  }

  get host(): Host {
    return this.#host;
  }

  get isEmpty(): boolean {
    return this.#tasks.size + this.#attachments.length === 0;
  }

  get attachments(): readonly NeighbourTask[] {
    return this.#attachments.map(({ task }) => task);
  }

  task(id: string): NeighbourTask | undefined {
    return this.#tasks.get(id)?.task;
  }

  *entries(): Generator<HostTask> {
    yield* this.#tasks.values();
    yield* this.#attachments;
  }

  /** A whole machine is compared with the known tasks, so that only the differences are reported. */
  merge(machine: NetworkMachine, changes: TaskChanges): void {
    const { networkId, id, address, wireguard, partial, tasks, removedTasks } = machine;
    this.#encoded = undefined;
    const sent = tasks.filter(isAttachment);
    const keepsAttachments = partial && sent.length === 0 && !removedTasks.includes(ATTACHMENT_ID);
    const attachments = keepsAttachments ? this.attachments : sent;
    const host = { networkId, id, address, wireguard, hasAttachment: attachments.length > 0 };
    const isNewHost = this.isEmpty || !deepEqual(host, this.#host);
    if (isNewHost) this.#setHost(host, changes);
    if (isNewHost || !deepEqual(attachments, this.attachments)) {
      for (const entry of this.#attachments) changes.remove(entry);
      this.#attachments = attachments.map((task) => this.#added(task, changes));
    }
    const listed = new Set(tasks.map((task) => task.id));
    for (const taskId of partial ? removedTasks : this.#tasks.keys()) {
      const entry = this.#tasks.get(taskId);
      if (entry === undefined || listed.has(taskId)) continue;
      this.#tasks.delete(taskId);
      changes.remove(entry);
    }
    for (const task of tasks) {
      if (!isAttachment(task) && !deepEqual(task, this.task(task.id))) this.#set(task, changes);
    }
    changes.hasHostChanged ||= this.isEmpty;
  }

  /** Reports all tasks as removed. The caller then drops this object. */
  leave(changes: TaskChanges): void {
    for (const entry of this.entries()) changes.remove(entry);
    changes.hasHostChanged = true;
  }

  machine(): NetworkMachine {
    const { networkId, id, address, wireguard } = this.#host;
    const tasks = Array.from(this.entries(), ({ task }) => task);
    return { ...NetworkMachine.create({ networkId, id, address }), wireguard, tasks };
  }

  /** A `NetworkChanges` with only this machine. Protobuf merges messages that are concatenated. */
  encoded(): Uint8Array {
    this.#encoded ??= NetworkChanges.encode({
      ...NetworkChanges.create({}),
      machines: [this.machine()],
    });
    return this.#encoded;
  }

  #setHost(host: Host, changes: TaskChanges): void {
    this.#host = host;
    changes.hasHostChanged = true;
    for (const { task } of this.#tasks.values()) this.#set(task, changes);
  }

  #set(task: NeighbourTask, changes: TaskChanges): void {
    const old = this.#tasks.get(task.id);
    if (old !== undefined) changes.remove(old);
    this.#tasks.set(task.id, this.#added(task, changes));
  }

  #added(task: NeighbourTask, changes: TaskChanges): HostTask {
    const entry = { host: this.#host, task };
    changes.added.add(entry);
    return entry;
  }
}
